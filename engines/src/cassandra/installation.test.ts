import { CERTIFICATE_FILES } from '../kit/connection-checks.js';
import { SOURCES } from './installation.js';
import { GRACE_SECONDS, LAYOUT } from './layout.js';

const java = Object.values(SOURCES).join('');

it("names the driver's files in the Java classes", () => {
  const { absences, banned, jmxPassword, jmxPort, started, superuser, wanted, zones } = LAYOUT;
  const files = [absences, `${absences}.new`, banned, jmxPassword, jmxPort, started, superuser, wanted, zones, CERTIFICATE_FILES.identity];
  expect(new Set(java.match(/(?<=\b(?:read|Path\.of|File)\(")[^"]+/g))).toEqual(new Set(files));
});

it('shuts a member out after the time that the driver reports', () => expect(java).toContain(`LIMIT = ${GRACE_SECONDS};`));
