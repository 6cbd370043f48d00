import { CLIENT_COMMAND, type ScriptGrammar } from '../../kit/sql-script.js';

const PLAIN_SET = String.raw`set (?!password\b|default role\b|statement\b|.*\b(?:global|persist|persist_only)\b)`;

/** These commit nothing by themselves. */
export const TRANSACTIONAL = new RegExp(String.raw`^(?:(?:select|insert|replace|update|delete|with|do|use|savepoint|release|rollback)\b|\(|${PLAIN_SET})`);

export const MYSQL_GRAMMAR: ScriptGrammar = {
  ignored: /(?:\s+|(?:#|--(?=\s|$))[^\n]*)*/y,
  quoted: /'(?:[^'\\]+(?=['\\])|\\[^])*'|"(?:[^"\\]+(?=["\\])|\\[^])*"|`[^`]*`/y,
  quote: /['"`]/y,
  codeComment: /\/\*M?!\d*(?:\\- enable the sandbox mode)?|\*\/(?!\*)/y,
  delimiter: /delimiter[ \t]+(\S+)[^\n]*/iy,
  begins: /^(?:begin(?: work)?$|start transaction\b)/,
  commits: /^(?:alter|create|drop|rename|truncate|grant|revoke|analyze|optimize|repair|flush) (?!(?:or replace )?temporary |prepare )/,
  refused: [
    [/^(?:source|system|connect|tee|pager|delimiter)\b/, CLIENT_COMMAND],
    [/^load (?:data|xml) (?:\w+ )?local /, 'reads a file of the client. Use INSERT'],
    [/^(?:lock tables?|flush .* lock$)/, 'would block clients between statements. Remove it: mysqldump has --skip-add-locks'],
    [/^set .*\bautocommit\b/, 'switches autocommit. Use BEGIN and COMMIT'],
    [/^(?!create ).*\brow_count \(/, 'uses ROW_COUNT(), which Holdfast’s own statements reset. Use it in a procedure'],
    [/^drop schema\b/, 'drops a database. Use ./holdfast databases drop'],
  ],
  session: [
    [new RegExp(String.raw`^(?:use |${PLAIN_SET}(?!transaction )[^(]*$)`), 'setting'],
    [new RegExp(String.raw`^(?:prepare |create (?:or replace )?temporary |${PLAIN_SET}|call .*@|(?!create ).*(?: : = | into @))`), 'leaves'],
    [/^(?!create ).*\b(?:last_insert_id|found_rows|lastval) \(/, 'reads'],
  ],
};
