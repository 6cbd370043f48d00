/**
 * Options of Node for a worker. deploy/container.sh has the same.
 * On a host with much memory, V8 otherwise lets a heap grow to four times its live size. Tighter settings delay the watcher: see `bench fleet`.
 */
export const WORKER_NODE_OPTIONS: readonly string[] = ['--heap-growing-percent=100'];
