#!/bin/bash
# Takes the place of cpimport for MariaDB, which builds the command of a bulk load as one text and splits it at blanks.
# A table's name could so add options, or the name of a file on the node to load.
# It ends with MariaDB, or it would take the end of its input for the end of the rows, and commit them.
# Usage: guarded-cpimport.sh ARGUMENT_OF_CPIMPORT...
usual='^-m 1 -N (-P 1 )?-s [^ ] -e 0 -T [^ ]+ -E [\]?[^ ] [^ -][^ ]* [^ -][^ ]*$'
if ! [[ $* =~ $usual ]]; then
  logger -p user.warning -t holdfast 'a bulk load was refused: the name of its table or database has a blank, or begins with a hyphen. Rename it.'
  exit 1
fi
exec setpriv --pdeathsig KILL "$COLUMNSTORE_PROGRAMS/cpimport" "$@"
