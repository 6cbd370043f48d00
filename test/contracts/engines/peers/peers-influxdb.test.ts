// Version 1. With HOLDFAST_TEST_ENGINES=influxdb-2, the server of version 2 in the folder that HOLDFAST_INFLUXDB names.
import { SUBJECT } from '../../../peers/influxdb/client.js';
import { damageAndBackups, expectDeletionsRestored, settingsAndLogins } from '../../../peers/influxdb/specifics.js';
import { VERSION_1 } from '../../../peers/influxdb/version-1.js';
import { VERSION_2 } from '../../../peers/influxdb/version-2.js';
import { lastBackup } from '../../../peers/last-backup.js';
import { peersContract } from '../../../peers/peers.contract.js';

const [version, own] = process.env['HOLDFAST_TEST_ENGINES'] === 'influxdb-2' ? ['2', VERSION_2] : ['1', VERSION_1];

peersContract({
  subject: { ...SUBJECT, version },
  specifics(context) {
    own.specifics(context);
    settingsAndLogins(context);
    lastBackup(context);
    damageAndBackups(context);
  },
  async restored(copy) {
    await expectDeletionsRestored(copy);
    await own.restored(copy);
  },
});
