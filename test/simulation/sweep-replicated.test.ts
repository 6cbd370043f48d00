import { sweepSuite } from './sweep-suite.js';

sweepSuite('(?!replicas|group|shards|peers).*', 2);
