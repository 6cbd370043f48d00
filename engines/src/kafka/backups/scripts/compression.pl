#!/usr/bin/perl
# Prints how the topics in a folder are compressed
# Consumers are not told that. A line has a topic and a codec, for each partition with a compressed batch among the first of its newest segments.
use strict;
use warnings;

my @codecs = (undef, qw(gzip snappy lz4 zstd));
# A node that has lost its data does not prevent a backup of the other replicas.
exit if !-e $ARGV[0];
opendir(my $data, $ARGV[0]) or die "$ARGV[0]: $!\n";
PARTITION: for my $partition (readdir $data) {
  # Kafka may delete a partition or a segment at any time.
  my ($topic) = $partition =~ /^(.+)-\d+$/ or next;
  opendir(my $folder, "$ARGV[0]/$partition") or next;
  my $batches = 100;
  for my $segment (reverse sort grep { /\.log$/ } readdir $folder) {
    open(my $file, '<:raw', "$ARGV[0]/$partition/$segment") or next;
    # A batch begins with its offset, the length of its rest, the leader's epoch, the format, a checksum and its attributes.
    while ((sysread($file, my $head, 23) // 0) == 23) {
      my ($length, $format, $attributes) = unpack 'x8 N x4 C x4 n', $head;
      last if $format != 2;
      if (my $codec = $codecs[$attributes & 7]) {
        print "$topic $codec\n";
        next PARTITION;
      }
      next PARTITION if --$batches == 0;
      sysseek($file, $length - 11, 1);
    }
  }
}
