import { sweepSuite } from './sweep-suite.js';

sweepSuite('[^a-q].*');
