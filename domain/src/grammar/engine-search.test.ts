import { searchEngines, type EngineSearch } from './engine-search.js';

const ENGINES = [
  { id: 'fork', title: 'Fork', description: 'Works with Oak clients.', category: 'time-series' },
  { id: 'oakdb', title: 'Oak Server', description: 'Tables.', category: 'relational', aliases: ['quercus'] },
];

it.each<[EngineSearch, string[]]>([
  [{}, ['fork', 'oakdb']],
  [{ search: '  ' }, ['fork', 'oakdb']],
  [{ search: 'OAK' }, ['oakdb', 'fork']],
  [{ search: 'querc' }, ['oakdb']],
  [{ search: ' series  time' }, ['fork']],
  [{ search: 'oak tables' }, ['oakdb']],
  [{ search: '.*' }, []],
  [{ category: 'relational' }, ['oakdb']],
  [{ category: 'relational', search: 'fork' }, []],
])('the search %j finds %j', (search, ids) => {
  expect(searchEngines(ENGINES, search).map(({ id }) => id)).toEqual(ids);
});
