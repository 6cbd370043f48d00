// Shell completion. The scripts only ask the hidden command `__complete`, so they need no update when commands change.
import { Argument, type Command } from 'commander';
import { readScript } from '@holdfast/infra/scripts';
import { examplesText, type Running } from '../leaf.js';

const SCRIPTS: Readonly<Record<string, string>> = {
  bash: readScript(import.meta.url, 'completion.sh'),
  zsh: readScript(import.meta.url, 'completion.zsh'),
  fish: readScript(import.meta.url, 'completion.fish'),
};

const EXAMPLES = [
  'eval "$(./holdfast completion bash)"     # in ~/.bashrc',
  'eval "$(./holdfast completion zsh)"      # in ~/.zshrc, after compinit',
  './holdfast completion fish > ~/.config/fish/completions/holdfast.fish',
];

export const addCompletionCommand = (program: Command, running: Running): void => {
  const summary = 'Print the completion script for bash, zsh or fish';
  program
    .command('completion')
    .addArgument(new Argument('<shell>').choices(Object.keys(SCRIPTS)))
    .summary(summary)
    .description(summary)
    .addHelpText('before', examplesText(EXAMPLES))
    .action((shell: string) => void running.streams.out.write(SCRIPTS[shell] ?? ''));
};
