# Short runs are faster without the optimising compiler of the JVM.
export JAVA_TOOL_OPTIONS=-XX:TieredStopAtLevel=1
mvn --quiet --batch-mode protobuf:generate dependency:copy-dependencies -DoutputDirectory=lib
javac -cp 'lib/*' -d . generated/dev/reckon/v1/*.java
javac -Xlint:all,-path,-processing,-classfile -Werror -cp '.:lib/*' Orders.java
