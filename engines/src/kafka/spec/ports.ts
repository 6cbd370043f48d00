export const CLIENT_PORT = 9092;
/** The client port of the server in which a backup is verified. */
export const SANDBOX_PORT = 9095;

/** A server's ports, by the names of its listeners. */
export const listenersAt = (port: number): Record<'CLIENTS' | 'CONTROLLER' | 'PEERS', number> => ({ CLIENTS: port, CONTROLLER: port + 1, PEERS: port + 2 });

export const OTHER_PORTS: readonly number[] = [CLIENT_PORT, SANDBOX_PORT]
  .flatMap((port) => Object.values(listenersAt(port)))
  .filter((port) => port !== CLIENT_PORT);
