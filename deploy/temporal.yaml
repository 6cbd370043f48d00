# Temporal's dynamic configuration. The server does not start without this file.
# By default the server polls for tasks at most 20 times a second, which delays each activity; see docs/decisions/0013-temporal-dev-server-polling.md.
history.transferProcessorMaxPollRPS:
  - value: 1000
