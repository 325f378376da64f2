# Short runs are faster without the optimising compiler of the JVM.
export JAVA_TOOL_OPTIONS=-XX:TieredStopAtLevel=1
mvn --quiet --batch-mode enforcer:enforce protobuf:generate dependency:copy-dependencies -DoutputDirectory=lib
javac --release 25 -cp 'lib/*' -d . generated/dev/reckon/v1/*.java
javac --release 25 -Xlint:all,-path,-processing,-classfile -Werror -cp '.:lib/*' Orders.java
