# The part of the applier that decides what a logged statement means for the migrated databases. No text of the log is ever run:
# a TRUNCATE is built anew from the names in it. It uses `is_wanted`, `%is_chosen`, `ask` and `$folds_case` of the applier.
my $NAME = qr/(?:`[^`]*+`)++|(?:"[^"]*+")++|[\w\x24\x80-\xff]++/;
my $PATH = qr/(?:$NAME) ?\. ?(?:$NAME)|$NAME/;
my $END = qr/[ ;]*\z/;
my $HEAD_BYTES = 32_000;
my $NO_DATA = qr/^(?:(?:CREATE|ALTER|DROP|RENAME)\ (?:OR\ REPLACE\ )?
    (?:USER|ROLE|TEMPORARY|SERVER|INSTANCE|(?:UNDO\ )?TABLESPACE|LOGFILE|RESOURCE|SPATIAL\ REFERENCE)
  |GRANT|REVOKE|SET\ (?:PASSWORD|DEFAULT\ ROLE)|FLUSH|ANALYZE|OPTIMIZE|REPAIR|(?:UN)?INSTALL)\b/ix;
my $MAINTENANCE = qr/(?:(?:DIS|EN)ABLE KEYS|FORCE|(?:ANALYZE|OPTIMIZE|REBUILD|REPAIR) PARTITION [\w`, ]+)$END/i;
my $MODIFIER = qr/(?:OR REPLACE|ONLINE|IGNORE|UNIQUE|FULLTEXT|SPATIAL|ALGORITHM ?= ?\w+|SQL SECURITY \w+|DEFINER ?= ?\S+) /i;
# Where the information schema lists each kind of object, and how the names of its columns begin.
my %LISTED = ((map { $_ => ['TABLES', 'TABLE'] } qw(TABLE VIEW SEQUENCE)), (map { $_ => ['ROUTINES', 'ROUTINE'] } qw(PROCEDURE FUNCTION)),
  TRIGGER => ['TRIGGERS', 'TRIGGER'], EVENT => ['EVENTS', 'EVENT']);

sub identifier { "`" . ($_[0] =~ s/`/``/gr) . "`" }

# The beginning of a statement, without comments and the contents of strings, and with single spaces.
sub head_of {
  my $head = substr($_[0], 0, $HEAD_BYTES);
  $head =~ s{(`[^`]*+`?|"[^"]*+"?)|(')(?:[^'\\]++|\\.)*+'?|(?:\s++|/\*M?!\d*+|/\*.*?(?:\*/|\z)|\*/|(?:\#|--(?=\s))[^\n]*+)++}
    {$1 // ($2 ? "''" : ' ')}gsea;
  return $head =~ s/^ //r =~ s/^SET STATEMENT .*? FOR //isr;
}

# A name that is not in UTF-8 comes from a client with another character set, most likely latin1.
sub unquoted {
  my ($name) = @_;
  if ($name =~ /^([`"])(.*)\1\z/s) { my $quote = $1; $name = $2 =~ s/$quote$quote/$quote/gr }
  utf8::decode($name);
  utf8::upgrade($name);
  $name = lc $name if $folds_case;
  utf8::encode($name);
  return $name;
}

# Returns the database and the name of an object.
sub resolve {
  my ($path, $database) = @_;
  my @parts = map { unquoted($_) } $path =~ /$NAME/g;
  return @parts == 2 ? @parts : ($database, @parts);
}

sub follower_has {
  my ($kind, @names) = @_;
  my ($table, $prefix) = @{$LISTED{$kind}};
  my ($database, $name) = map { "_utf8mb4 x'" . unpack('H*', $_) . "'" } @names;
  my $type = $prefix eq 'ROUTINE' ? " AND ROUTINE_TYPE = '$kind'" : '';
  return ask("SELECT COUNT(*) FROM information_schema.$table WHERE $prefix" . "_SCHEMA = $database AND $prefix" . "_NAME = $name$type") ne '0';
}

sub mentions_chosen {
  my $names = join '|', map { quotemeta } map { ($_, s/`/``/gr) } keys %is_chosen;
  return $_[0] =~ /(?<![\w\x24])(?:$names)[`"]?\s*+\./i;
}

# Whether a statement about definitions is known to leave those of the migrated databases as they are.
sub changes_nothing {
  my ($head, $database, $text) = @_;
  if (my ($verb, $guard, $name) = $head =~ /^(CREATE|DROP|ALTER) (?:OR REPLACE )?(?:DATABASE|SCHEMA)\b ?(IF NOT EXISTS\b ?)?(?:IF EXISTS\b ?)?($NAME)/i) {
    # ALTER DATABASE may leave out the name, and is logged as if it had been run in that database.
    return $guard || !$is_chosen{uc $verb eq 'ALTER' ? $database : unquoted($name)};
  }
  $head =~ s/^(CREATE|DROP) (?:$MODIFIER)*+INDEX (?:IF (?:NOT )?EXISTS )?(?:$NAME) (?:USING \w+ )?ON /ALTER TABLE /i;
  my ($verb, $kind, $guard, $path, $rest) =
    $head =~ /^(CREATE|DROP|ALTER|RENAME) (?:$MODIFIER)*+(TABLE|VIEW|SEQUENCE|PROCEDURE|FUNCTION|TRIGGER|EVENT)S?\b ?(IF (?:NOT )?EXISTS\b ?)?($PATH) ?(.*)/is
    or return 0;
  ($verb, $kind) = (uc $verb, uc $kind);
  my @object = resolve($path, $database);
  if ($verb eq 'CREATE') {
    return $guard && follower_has($kind, @object) if $is_chosen{$object[0]};
    return $kind ne 'TRIGGER' && ($kind ne 'TABLE' || $rest !~ /\bSELECT\b/i);
  }
  return 0 if length $text > $HEAD_BYTES;
  if ($verb eq 'ALTER') {
    return $rest =~ /^$MAINTENANCE/ if $is_chosen{$object[0]};
    return !grep { $is_chosen{(resolve($_, $database))[0]} } $rest =~ /\b(?:RENAME\b(?! (?:COLUMN|INDEX|KEY)\b) ?(?:(?:TO|AS)\b ?)?|WITH TABLE\b ?)($PATH)/gi;
  }
  my @chosen = grep { $is_chosen{$_->[0]} } \@object, map { [resolve($_, $database)] } $rest =~ /(?:,|\bTO\b) ?($PATH)/gi;
  return !grep { $verb eq 'RENAME' || !$guard || follower_has($kind, @$_) } @chosen;
}

# Returns the statement that the follower has to run, if any. Dies if replication cannot go on.
sub translate {
  my ($text, $database, $is_alone, $uses_temporary) = @_;
  my $head = head_of($text);
  return if $head =~ $NO_DATA;
  my ($path, $partitions) = $head =~ /^TRUNCATE\b ?(?:TABLE\b ?)?($PATH)(?: ?(?:WAIT \d+|NOWAIT))?$END/i;
  ($path, $partitions) = $head =~ /^ALTER TABLE\b ?($PATH) ?TRUNCATE PARTITION\b ?((?:$NAME)(?: ?, ?(?:$NAME))*+)$END/i if !defined $path;
  if (defined $path && $is_alone && length $text <= $HEAD_BYTES) {
    my @table = resolve($path, $database);
    return if !is_wanted(@table) || ($uses_temporary && !follower_has('TABLE', @table));
    my $table = join '.', map { identifier($_) } @table;
    return "TRUNCATE TABLE $table" if !defined $partitions;
    my $list = uc $partitions eq 'ALL' ? 'ALL' : join ', ', map { identifier(unquoted($_)) } $partitions =~ /$NAME/g;
    return "ALTER TABLE $table TRUNCATE PARTITION $list";
  }
  return if changes_nothing($head, $database, $text);
  return if !$is_chosen{$database} && !mentions_chosen($text) && $head !~ /^\w+ (?:OR REPLACE )?(?:DATABASE|SCHEMA)\b/i;
  my ($start) = $head =~ /^([^'"(=]{0,100})/;
  die "The $writer has changed a definition, and no such change is replicated: $start\n" if $head =~ /^(?:CREATE|ALTER|DROP|RENAME|TRUNCATE)\b/i;
  die "The $writer has logged a statement instead of its rows, and no statement is replicated: $start. Keep all sessions at binlog_format = ROW.\n";
}
