#!/bin/sh
# Runs Java with Kafka's clients
# Arguments: the folder of Kafka's libraries, that of Holdfast's classes, then the command.
# Its output goes to descriptor 3, so that nothing that Java prints gets into a backup.
jars=$1 CLASSPATH=$2
shift 2
for name in kafka-clients slf4j-api jackson-annotations jackson-core jackson-databind lz4-java snappy-java zstd-jni; do
  CLASSPATH=$CLASSPATH$(printf ':%s' "$jars/$name"-[0-9]*.jar)
done
export CLASSPATH
# When memory runs out, the kernel ends this process before the node's server.
echo 1000 > /proc/self/oom_score_adj
exec "$@" 3>&1 1>&2
