mvn --quiet --batch-mode enforcer:enforce dependency:copy-dependencies -DoutputDirectory=lib
javac --release 25 -Xlint:all,-path,-processing,-classfile -Werror -cp 'lib/*' Scenario.java
