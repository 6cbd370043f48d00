import type { LogLevel } from '@holdfast/domain';
import type { OtlpTarget } from '../configuration/index.js';
import type { UnsentLines } from '../read-models/index.js';
import { otlpAttributes, otlpTime } from './otlp-client.js';

const SEVERITIES: Readonly<Record<LogLevel, object>> = {
  info: { severityNumber: 9, severityText: 'INFO' },
  warning: { severityNumber: 13, severityText: 'WARN' },
  error: { severityNumber: 17, severityText: 'ERROR' },
};

/** An ExportLogsServiceRequest with a resource for each node. A record's `log.record.uid` is the same when it is sent again. */
export const otlpLogs = ({ attributes }: OtlpTarget, unsent: readonly UnsentLines[], now: Date): object => ({
  resourceLogs: unsent.map(({ nodeId, node, clusterId, cluster, project, engine, removed, lines }) => {
    const ofNode = { 'holdfast.project': project, 'holdfast.cluster': cluster, 'holdfast.cluster.id': clusterId, 'holdfast.node': node };
    const record = (at: Date, level: LogLevel, text: string, more: Record<string, string> = {}): object => ({
      timeUnixNano: otlpTime(at.getTime()),
      observedTimeUnixNano: otlpTime(now.getTime()),
      ...SEVERITIES[level],
      body: { stringValue: text },
      attributes: otlpAttributes(more),
    });
    const loss = `holdfast: ${removed.toLocaleString('en')} lines were not sent, since they reached the limit of size or age first.`;
    const logRecords = [
      ...(removed === 0 ? [] : [record(lines[0]?.at ?? now, 'warning', loss)]),
      ...lines.map(({ id, at, level, text }) => record(at, level, text, { 'log.record.uid': `${nodeId}-${at.getTime()}-${id}` })),
    ];
    return {
      resource: { attributes: otlpAttributes({ ...attributes, 'service.name': engine, 'service.instance.id': nodeId, ...ofNode }) },
      scopeLogs: [{ scope: { name: 'holdfast' }, logRecords }],
    };
  }),
});
