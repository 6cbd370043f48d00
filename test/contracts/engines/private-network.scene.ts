import { once } from 'node:events';
import { createServer, type Server, Socket, type TcpSocketConnectOpts } from 'node:net';
import { pipeline } from 'node:stream';
import { jest } from '@jest/globals';
import type { Machine } from '@holdfast/domain';

/** This process connects to public addresses from here, which tells it apart from the machines' programs. */
const OUTSIDE = '127.0.0.2';
const connect = Reflect.get(Socket.prototype, 'connect') as (this: Socket, ...args: unknown[]) => Socket;

/** Gives local machines a public address, as on a cloud: only this process can use it, and this process can use no other. */
export class PrivateNetwork {
  /** The connections that were refused. */
  readonly strays: string[] = [];
  private readonly machines: Machine[] = [];
  private readonly forwarders: Server[] = [];
  private readonly spy = jest.spyOn(Socket.prototype, 'connect');

  constructor() {
    const route = this.route.bind(this);
    this.spy.mockImplementation(function (this: Socket, ...args: unknown[]) {
      return route(this, args);
    });
  }

  async place(local: Machine, port: number): Promise<Machine> {
    const clients = local.address.replace(/^127\.(\d+)/, (_, second) => `127.${Number(second) ^ 128}`);
    const machine = Object.assign(Object.create(local) as Machine, { address: clients, addresses: { ...local.addresses, clients } });
    this.machines.push(machine);
    await this.forward(machine, port);
    return machine;
  }

  /** @param isForAll for a port that another process outside uses, such as a migration's source */
  async forward({ addresses: { bind, clients } }: Machine, port: number, isForAll = false): Promise<void> {
    const forwarder = createServer({ noDelay: true }, (client) => {
      if (!isForAll && client.remoteAddress !== OUTSIDE) {
        this.strays.push(`a machine connected to ${clients}:${port}`);
        return void client.destroy();
      }
      const server = connect.call(new Socket().setNoDelay(), port, bind);
      // The nearest to a refusal, now that the connection is accepted.
      server.once('error', () => client.destroyed || client.resetAndDestroy());
      pipeline(client, server, client, () => server.destroy());
    });
    this.forwarders.push(forwarder);
    await once(forwarder.listen(port, clients), 'listening');
  }

  close(): void {
    this.spy.mockRestore();
    for (const forwarder of this.forwarders) forwarder.close();
  }

  private route(socket: Socket, args: unknown[]): Socket {
    const [first, ...rest] = args.flat();
    const options = (typeof first === 'object' ? first : { port: first, host: rest[0] }) as TcpSocketConnectOpts;
    if (this.machines.some(({ addresses }) => addresses.peers === options.host)) {
      this.strays.push(`Holdfast connected to ${options.host}:${options.port}`);
      return socket.destroy(new Error(`${options.host} is a private address.`));
    }
    if (!this.machines.some(({ address }) => address === options.host)) return connect.apply(socket, args);
    return connect.call(socket, { ...options, localAddress: OUTSIDE }, ...rest.filter((each) => typeof each === 'function'));
  }
}
