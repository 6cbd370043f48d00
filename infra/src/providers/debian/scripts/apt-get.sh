#!/bin/sh
# Runs apt without installing anything. As root: sh apt-get.sh update | simulate NAME=VERSION... | download NAME=VERSION...
. ./apt.sh
# By default apt only warns of a source that it cannot reach.
update() { until_unlocked run_apt -o APT::Update::Error-Mode=any update; }
simulate() { upgrade "$@" --simulate; }
download() { until_unlocked upgrade "$@" --download-only; }
"$@"
