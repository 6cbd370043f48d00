/**
 * Options of Node for a worker, which its background process inherits. deploy/container.sh has the same.
 * On a host with much memory, V8 otherwise lets a heap grow to four times its live size, and takes another 192 MB for young objects.
 */
export const WORKER_NODE_OPTIONS: readonly string[] = ['--max-semi-space-size=16', '--heap-growing-percent=50'];
