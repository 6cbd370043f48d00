import FACT_TYPES from '../api/fact-types.generated.json';
import { inWords } from '../parts/format.js';

export const TYPE_OPTIONS = FACT_TYPES.map((value) => ({ value, label: inWords(value).replace(/^Dns/, 'DNS') }));
