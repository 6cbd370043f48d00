// Needs the server in the folder that HOLDFAST_COLUMNSTORE names: see docs/contributing/testing.md.
import { backups, expectJoinRestored } from '../../../peers/columnstore/backups.js';
import { SUBJECT } from '../../../peers/columnstore/client.js';
import { crashes } from '../../../peers/columnstore/crashes.js';
import { queriesAndSettings } from '../../../peers/columnstore/specifics.js';
import { lastBackup } from '../../../peers/last-backup.js';
import { peersContract } from '../../../peers/peers.contract.js';

peersContract({
  subject: SUBJECT,
  specifics(context) {
    queriesAndSettings(context);
    crashes(context);
    backups(context);
    lastBackup(context);
  },
  restored: expectJoinRestored,
});
