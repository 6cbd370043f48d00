export const LEVEL_OPTIONS = [
  { value: 'info', label: 'All levels' },
  { value: 'warning', label: 'Warnings and errors' },
  { value: 'error', label: 'Errors' },
];

export const LINE_COLOURS = { info: undefined, warning: 'var(--mantine-color-orange-text)', error: 'var(--mantine-color-error)' };
