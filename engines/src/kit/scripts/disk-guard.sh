#!/bin/sh
# sh disk-guard.sh: the guard of a job. Succeeds when the disk of the working directory is nearly full.
. ./nearly-full.sh
nearly_full .
