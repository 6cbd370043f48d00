import type { EngineNode } from '@holdfast/domain';

export interface Java {
  /** The path of `java` on the node's machine. */
  readonly program: string;
  /** For a server. They set no heap size, which is the engine's choice. */
  readonly flags: readonly string[];
  /** For a command that ends within seconds. */
  readonly toolFlags: readonly string[];
}

/** Up to this, the optimising compiler and a concurrent collector cost more memory and processor time than they save. */
const SMALL_BYTES = 2 * 1024 ** 3;

/** Without performance data, Java writes nothing to /tmp, where a slow disk would lengthen its pauses. */
const COMMON = ['-XX:-UsePerfData', '-XX:+ExitOnOutOfMemoryError', '-Djava.awt.headless=true', '-Dfile.encoding=UTF-8'];
const QUICK_START = ['-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-XX:ReservedCodeCacheSize=128m'];
const THROUGHPUT = ['-XX:+UseG1GC', '-XX:+ExplicitGCInvokesConcurrent'];

/** Installs Java if necessary: 17, or 21 on a system without 17. */
export const javaOf = async ({ machine, memoryBytes }: Pick<EngineNode, 'machine' | 'memoryBytes'>): Promise<Java> => {
  const { binDirectory } = await machine.ensureSoftware('java', 'any');
  const sharesComputer = machine.firewall === undefined;
  return {
    program: `${binDirectory}/java`,
    flags: [...COMMON, ...(sharesComputer || memoryBytes <= SMALL_BYTES ? QUICK_START : THROUGHPUT)],
    toolFlags: [...COMMON, ...QUICK_START],
  };
};
