#!/usr/bin/perl
# KIND=load|reload perl -n load-failures.pl MESSAGES
# Turns the messages of pg_restore into lines like those of the probes. Lost connections have no `ERROR`, and are left to the exit code of what follows.
# The kind `create` is for a function that needs a search path, which pg_restore has in no version.
our ($object, $error);
tr/\t/ /;
$object = $1 if /^pg_restore: creating (.*)/;
print "$ENV{KIND}\t$object\t\t", $error = $1, "\n" if /^pg_restore: .*?ERROR: +(.{1,200})/;
print "create\t$object\t\t$error, in $1, which needs SET search_path\n" if /^CONTEXT: +SQL function (.*) during inlining/;
