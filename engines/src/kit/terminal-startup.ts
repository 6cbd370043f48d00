// What the engines' start-up scripts of terminals share. They are bash, and reach the shell on a pipe.
import type { TerminalNode } from '@holdfast/domain';
import { quoteForShell } from '@holdfast/infra/scripts';

/** Puts the programs of the server's version first on the path. */
export const pathLine = async ({ machine, engineVersion }: TerminalNode, software: string): Promise<string> =>
  `PATH=${quoteForShell([(await machine.ensureSoftware(software, engineVersion)).binDirectory])}:$PATH`;

export const greetingLine = (program: string): string => `echo "Type ${program} to connect to this node's database as the superuser."`;
