/** Where Holdfast lives on a Debian machine. Everything below the root belongs to it alone. */
export const ROOT_DIRECTORY = '/var/lib/holdfast';
/** Readable only by its owner, ACCOUNT. */
export const DATA_DIRECTORY = `${ROOT_DIRECTORY}/data`;
/** One file for each enabled service. A service without a file is not started, also not after a reboot. */
export const WANTED_DIRECTORY = `${ROOT_DIRECTORY}/wanted`;
/** The unprivileged account that runs databases and commands. */
export const ACCOUNT = 'holdfast';

/** The environment of commands, the same for every transport. */
export const BASE_ENVIRONMENT: Readonly<Record<string, string>> = {
  PATH: '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin',
  HOME: DATA_DIRECTORY,
  LANG: 'C.UTF-8',
};
