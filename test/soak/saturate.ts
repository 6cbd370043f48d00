import { Worker } from 'node:worker_threads';

/** Keeps this many threads busy until the returned function is called. As threads, they cannot outlive this process. */
export const saturate = (threads: number): (() => Promise<unknown>) => {
  const workers = Array.from({ length: threads }, () => new Worker('for (;;);', { eval: true, execArgv: [] }));
  return () => Promise.all(workers.map((worker) => worker.terminate()));
};
