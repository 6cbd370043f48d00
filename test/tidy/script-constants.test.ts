// Names and numbers that both a provider's program and TypeScript have.
import { expect, it } from '@jest/globals';
import { MARKER_PATH, SHARED_ACCOUNT } from '@holdfast/domain';
import { readScript } from '@holdfast/infra/scripts';
import { NO_PRIVATE_ADDRESS } from '../../infra/src/providers/cloud/machine-boot.js';
import { PLAN_FORBIDDEN } from '../../infra/src/providers/debian/add-ons.js';
import { ADDRESS_EXIT_CODES } from '../../infra/src/providers/debian/debian-address.js';
import { CONTROLLERS, NFT_MISSING, RULES, TABLE } from '../../infra/src/providers/debian/debian-firewall.js';
import { LEASE_PORT, LEASE_TIMES } from '../../infra/src/providers/debian/debian-leases.js';
import { WOULD_REMOVE_OWNERS } from '../../infra/src/providers/debian/debian-software.js';
import { UPDATE_LOG } from '../../infra/src/providers/debian/debian-updates.js';
import { EXCHANGE_EXIT_CODES, SERVICE_EXIT_CODES } from '../../infra/src/providers/debian/machine-scripts.js';
import { KEY_REFUSED } from '../../infra/src/providers/debian/maker-sources.js';
import { BROUGHT_PATH } from '../../infra/src/providers/debian/pinned-software.js';
import { PID_FILES_PATH } from '../../infra/src/providers/debian/system-settings.js';
import { ACCOUNT, DATA_DIRECTORY, WANTED_DIRECTORY } from '../../infra/src/providers/debian/transport.js';
import { MARKER_IS_THERE } from '../../infra/src/providers/ssh/host-marker.js';

const { askMs, leaseMs, waitMs } = LEASE_TIMES;
const { outside, inUse, withoutArp } = ADDRESS_EXIT_CODES;
const { missing, refused, timeout, tooLong } = EXCHANGE_EXIT_CODES;
/** Every release has installed with these options. */
const APT = 'apt-get -q -y -o DPkg::Lock::Timeout=300 -o Acquire::Retries=3 ';

const SHARED = {
  'debian/scripts/lease.pl': [`ASK_SECONDS => ${askMs / 1000}, LEASE_SECONDS => ${leaseMs / 1000}, WAIT_SECONDS => ${waitMs / 1000},`, `{ 0, ${ACCOUNT} }`],
  'debian/scripts/address.pl': [`OUTSIDE => ${outside}, IN_USE => ${inUse}, WITHOUT_ARP => ${withoutArp} `, `'${WANTED_DIRECTORY}/address'`],
  'debian/scripts/exchange.pl': [`($MISSING, $REFUSED, $TIMEOUT, $TOO_LONG) = (${missing}, ${refused}, ${timeout}, ${tooLong})`],
  'debian/scripts/services.sh': [`still_running=${SERVICE_EXIT_CODES.stillRunning} not_running=${SERVICE_EXIT_CODES.notRunning}\n`, `=${WANTED_DIRECTORY}/`],
  'debian/scripts/prepare.sh': [`chown ${ACCOUNT}:${ACCOUNT} ${DATA_DIRECTORY}\n`, `${WANTED_DIRECTORY}\n`, `*${PID_FILES_PATH}*`],
  'debian/scripts/firewall.sh': [`nft_missing=${NFT_MISSING}\n`, `rules=${RULES} controllers=${CONTROLLERS}\n`, `table ${TABLE}\n`],
  'debian/scripts/install.sh': [`is_forbidden=${PLAN_FORBIDDEN} would_remove_owners=${WOULD_REMOVE_OWNERS}\n`, APT],
  'debian/scripts/add-source.sh': [`key_refused=${KEY_REFUSED}\n`],
  'debian/scripts/install-updates.sh': [`> ${UPDATE_LOG} `],
  'ssh/scripts/installed-by-holdfast.pl': [`"${APT}"`],
  'ssh/scripts/write-marker.sh': [`marker=${MARKER_PATH} marker_is_there=${MARKER_IS_THERE}\n`],
  'ssh/scripts/inspect.sh': [`(cat ${MARKER_PATH})`, `find ${SHARED_ACCOUNT.folders.map((name) => `"$home/${name}"`).join(' ')} -maxdepth`],
  'ssh/scripts/mount-data.sh': [`Where=${DATA_DIRECTORY}\n`],
  'ssh/scripts/give-back.sh': [`${MARKER_PATH}\n`, `${BROUGHT_PATH} `, `--one-file-system ${DATA_DIRECTORY}\n`],
  'cloud/scripts/keep-network.sh': [`lease_port=${LEASE_PORT} no_private_address=${NO_PRIVATE_ADDRESS}\n`],
};

it.each(Object.entries(SHARED))('%s agrees with its callers', (path, texts) => {
  const script = readScript(import.meta.url, `../../infra/src/providers/${path}`);
  expect(texts.filter((text) => !script.includes(text))).toEqual([]);
});
