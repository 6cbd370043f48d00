// Joins an operation's declaration with its designed form, for one cluster.
import { ApiProblem, faultOf } from '../api/client.js';
import { describeEngine } from '../clusters/engines.js';
import { modeOf } from '../clusters/modes.js';
import { inWords } from '../parts/format.js';
import { declarationOf, type Field, type Input, type OperationWish } from './declarations.js';
import { ENGINE_FEATURES, featuresOfPeers } from './forms/engine-features.js';
import { OWN_FORM, resolve, type FieldDesign, type Situation } from './forms/form.js';
import { FORMS } from './forms/index.js';

/** A field as the dialog shows it. */
export interface ShownField extends Pick<FieldDesign, 'label' | 'pick' | 'fromCloud' | 'resets' | 'refusals'> {
  readonly name: string;
  readonly declared: Field;
  readonly isMain: boolean;
  readonly hint?: string | undefined;
  readonly fallback?: string | undefined;
  readonly example?: string | undefined;
  readonly choices?: Readonly<Record<string, string | false>> | undefined;
}

interface ShownForm {
  readonly intro: string;
  readonly fields: readonly ShownField[];
  /** What was entered, without the values of fields that no longer apply. */
  readonly input: Input;
}

const situationOf = ({ cluster }: OperationWish, input: Input): Situation | undefined => {
  const engine = cluster && (modeOf(cluster).peers ? featuresOfPeers(cluster.engine) : ENGINE_FEATURES[describeEngine(cluster.engine)?.protocol ?? '']);
  return cluster && engine && { cluster, mode: modeOf(cluster), engine, input };
};

const undesigned = (name: string, declared: Field): ShownField => ({
  ...{ name, declared, isMain: false, label: inWords(name.replace(/Ms$/, '')) },
  ...{ hint: declared.description, example: declared.example?.toString() },
});

const designed = (name: string, declared: Field, design: FieldDesign, situation: Situation): ShownField => ({
  ...{ ...design, name, declared, isMain: design.isMain === true },
  ...{ hint: resolve(design.hint, situation), fallback: resolve(design.fallback, situation), choices: resolve(design.choices, situation) },
  example: resolve(design.example, situation) ?? (design.fallback === undefined ? declared.example?.toString() : undefined),
});

/** Whether enough was entered to ask for a plan. */
export const isPlannable = ({ command }: OperationWish, input: Input): boolean => {
  const form = FORMS[command];
  const isGiven = (name: string): boolean => input[name] !== undefined;
  if (form !== OWN_FORM && form?.needsOneOf?.some(isGiven) === false) return false;
  return Object.entries(declarationOf(command).input).every(([name, { required }]) => required !== true || isGiven(name));
};

/** What has no design, or belongs to an engine that this build does not know, gets the texts of its declaration. */
export const formOf = (wish: OperationWish, entered: Input): ShownForm => {
  const { summary, input: declared } = declarationOf(wish.command);
  const [found, situation] = [FORMS[wish.command], situationOf(wish, entered)];
  const form = found === OWN_FORM || situation === undefined ? undefined : found;
  const names = [...new Set([...Object.keys(form?.fields ?? {}), ...Object.keys(declared)])];
  const applying = names.flatMap((name): ShownField[] => {
    const [field, design] = [declared[name], form?.fields?.[name]];
    if (field === undefined || design === false) return [];
    if (design === undefined || situation === undefined) return [undesigned(name, field)];
    return design.when?.(situation) === false ? [] : [designed(name, field, design, situation)];
  });
  const needed = applying.filter(({ name }) => form?.needsOneOf?.includes(name));
  const isAsked = (name: string): boolean => wish.ask?.includes(name) === true;
  const isDecided = (name: string): boolean => name in (wish.input ?? {});
  const choicesOf = ({ name, choices }: ShownField): ShownField['choices'] =>
    wish.choices?.[name] === undefined ? choices : Object.fromEntries(wish.choices[name].map((each) => [each, each]));
  return {
    intro: form === undefined || situation === undefined ? summary : resolve(form.intro, situation),
    fields: applying
      .filter(({ name }) => isAsked(name) || !(isDecided(name) || wish.omit?.includes(name) === true))
      .map((field) => (needed.length === 1 && field === needed[0] ? { ...field, declared: { ...field.declared, required: true } } : field))
      .map((field) => ({ ...field, choices: choicesOf(field) }))
      .map((field) => ({ ...field, isMain: field.isMain || field.declared.required === true || isAsked(field.name) })),
    input: Object.fromEntries(Object.entries(entered).filter(([name]) => isDecided(name) || applying.some((field) => field.name === name))),
  };
};

/** The part of a refusal that belongs at this field. */
export const errorAt = (error: unknown, { name, refusals }: ShownField): string | undefined =>
  faultOf(error, name) ?? (error instanceof ApiProblem && refusals?.includes(error.document.code ?? '') === true ? error.message : undefined);
