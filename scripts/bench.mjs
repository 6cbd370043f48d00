// `./holdfast bench [name …] [--published] [--runs N] [--json FILE]`: the benchmarks of test/bench, from the sources; see docs/reference/benchmarks.md.
import { runSource } from './lib/run-source.mjs';

runSource('test/bench/main.ts', process.argv.slice(2));
