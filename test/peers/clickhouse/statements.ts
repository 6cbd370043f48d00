import type { PeerNode } from '@holdfast/domain';
import { Sql } from '@holdfast/engines/clickhouse';
import type { PeersScene } from '../peers.scene.js';

export const asAdministrator = ({ credentials }: PeersScene, node: PeerNode): Sql =>
  new Sql(node, { user: 'admin', password: credentials.administrator?.password ?? '' });

export const runOn = async (scene: PeersScene, nodes: readonly PeerNode[], ...statements: string[]): Promise<void> => {
  for (const node of nodes) for (const statement of statements) await asAdministrator(scene, node).run(statement);
};

export const valuesOn = (scene: PeersScene, index: number, statement: string): Promise<unknown[]> =>
  asAdministrator(scene, scene.member(index)).column(statement);

/** A second database with partitions, computed columns, an awkward name, and views that must not count a moved row again. */
export const SHOP = [
  'CREATE DATABASE shop',
  'CREATE FUNCTION doubled AS (x) -> 2 * x',
  "CREATE TABLE shop.`it's` (id UInt32, salt UInt32 MATERIALIZED rand(), twice ALIAS doubled(id)) ENGINE = MergeTree PARTITION BY intDiv(id, 500) ORDER BY id",
  "CREATE TABLE shop.orders (id UInt32) ENGINE = Distributed(default, shop, `it's`, id)",
  'CREATE TABLE shop.totals_local (n UInt64) ENGINE = MergeTree ORDER BY n',
  'CREATE TABLE shop.totals AS shop.totals_local ENGINE = Distributed(default, shop, totals_local)',
  "CREATE MATERIALIZED VIEW shop.counting TO shop.totals_local AS SELECT count() AS n FROM shop.`it's`",
  'CREATE VIEW shop.large AS SELECT id FROM shop.orders WHERE id > 900',
];

export const SHOP_SUMMARY = "SELECT count(), (SELECT sum(n) FROM shop.totals) AS counted, sum(salt), doubled(2) FROM cluster(default, shop, `it's`)";
