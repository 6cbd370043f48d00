import { CliFailure, EXIT } from '../problem.js';

/** They run or inspect Holdfast's services on this computer. */
const NEED_LINUX = ['demo', 'up', 'down', 'status', 'logs', 'reset', 'install', 'service', 'control-plane', 'recover', 'event-store', 'secrets', 'projections'];

/** The script `holdfast` of a checkout runs them, so they never get here from one. */
const NEED_CHECKOUT = ['test', 'bench'];

const SYSTEMS: Partial<Record<NodeJS.Platform, string>> = { darwin: 'macOS', win32: 'Windows' };

/** Throws CliFailure for a command that cannot run on this system, or from this package. */
export const refuseUnavailable = ([command = '', ...rest]: readonly string[], platform: NodeJS.Platform = process.platform): void => {
  if (NEED_CHECKOUT.includes(command)) {
    const detail = `The command ${command} needs a checkout: clone Holdfast's repository, and use the holdfast script in it.`;
    throw new CliFailure(EXIT.refused, { title: 'A checkout is needed', code: 'needs-checkout', detail });
  }
  if (platform !== 'linux' && NEED_LINUX.includes(command) && !rest.some((word) => word === '--help' || word === '-h')) {
    const detail = `The command ${command} needs Linux, and this is ${SYSTEMS[platform] ?? platform}: run it on the server, or in a Linux virtual machine.`;
    throw new CliFailure(EXIT.refused, { title: 'Linux is needed', code: 'needs-linux', detail });
  }
};
