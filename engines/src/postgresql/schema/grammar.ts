import { CLIENT_COMMAND, type ScriptGrammar } from '../../kit/sql-script.js';

export const POSTGRESQL_GRAMMAR: ScriptGrammar = {
  // pg_dump prints \restrict, which only switches psql's commands off.
  ignored: /(?:\s+|--[^\n\r]*|\\(?:un)?restrict [^\n]*)*/y,
  quoted: /[eE]'(?:[^'\\]+(?=['\\])|\\[^]|'')*'|'[^']*'|"[^"]*"|(\$(?:[\p{L}_][\p{L}\p{N}_]*)?\$)[^]*?\1/uy,
  quote: /[eE]?'|"|\$(?:[\p{L}_][\p{L}\p{N}_]*)?\$/uy,
  nestsComments: true,
  begins: /^(?:begin|start transaction)\b/,
  leavesInBody: /^do\b[^]*\b(?:set_config|temp|temporary|prepare|set\s+(?:session\s+)?(?:search_path|role|time\s*zone))\b/i,
  refused: [
    [/^copy .* (?:from stdin|to stdout)\b/, 'copies rows from or to the client. Use INSERT, as pg_dump --inserts prints it'],
    [/^discard\b/, 'resets the session, which Holdfast needs. Remove it'],
    [/^delimiter\b/, CLIENT_COMMAND],
  ],
  session: [
    [/^(?:(?:set|reset) (?!local |constraints |transaction )|select (?:pg_catalog \. )?set_config \( \? , \? , false \)$)/, 'setting'],
    [/^(?:prepare|declare|load) |^(?:create|select) .*\b(?:temp|temporary|pg_temp)\b|^select .*\bset_config\b/, 'leaves'],
    [/\b(?:currval|lastval) \(/, 'reads'],
  ],
};
