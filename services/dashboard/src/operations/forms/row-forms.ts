import type { Form } from './form.js';

export const ROW_FORMS: Readonly<Record<string, Form>> = {
  'rows compare': {
    intro: 'Finds the rows that tables have lost, or that have changed. The tables are only read.',
    fields: {
      tables: { label: 'Tables', hint: 'One per line. A dropped table can be named too.', refusals: ['invalid-tables'] },
      at: { label: 'Before the mistake', pick: 'time', fallback: 'the time of the read-only copy', refusals: ['time-not-restorable'] },
      until: { label: 'Just after the mistake', hint: 'Tells the mistake from later updates and deletions.', pick: 'past-time', fallback: 'unknown' },
      database: { label: 'Database', fallback: 'the application’s' },
      node: { label: 'Former primary', hint: 'In place of a time. Its preserved data must be being inspected.', pick: 'node', fallback: 'None' },
    },
  },
  'rows restore': {
    intro: 'Writes the missing and changed rows back, and keeps later writes. You can undo it.',
    fields: { overwriteConflicts: { label: 'Also overwrite the rows in conflict', hint: 'They may hold later writes.', isMain: true }, comparisonId: false },
  },
  'rows undo': { intro: 'Takes the restored rows back, except those that were written or referred to since.', fields: { comparisonId: false } },
  'rows discard': { intro: 'Removes the comparison. Restored rows stay, and can no longer be taken back.', fields: { comparisonId: false } },
};
