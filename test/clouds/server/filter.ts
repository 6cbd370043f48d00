import type { SourceRule, TestMachine } from './types.js';

const isOpen = ({ sources }: SourceRule): boolean => sources.includes('0.0.0.0/0');

/** What a machine's firewall is told, from a cloud's inbound rules by protocol. */
export const filterOf = (rulesOf: (protocol: string) => readonly SourceRule[]): Parameters<TestMachine['setFirewall']>[0] => {
  const [tcp, udp] = [rulesOf('tcp'), rulesOf('udp')];
  const open = (rules: readonly SourceRule[]): number[] => rules.filter(isOpen).flatMap(({ ports }) => ports);
  return { tcp: open(tcp), udp: open(udp), tcpFrom: tcp.filter((rule) => !isOpen(rule) && rule.sources.length > 0) };
};
