# shellcheck shell=sh
# Succeeds if the server has not run for ten days. Even an idle server flushes its system tables every hour.
[ -d data ] && [ -z "$(find data -mtime -10 -print -quit)" ]
