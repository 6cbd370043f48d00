// One of everything that users can make in MySQL and MariaDB, also in a group.
import type { Login } from './inventory.js';
import { newLogin } from './servers.js';

export const SECOND_DATABASE = 'invledger';

export const applicationObjects = (engine: string): string[] => [
  `CREATE TABLE inv_customers (
     id BIGINT AUTO_INCREMENT PRIMARY KEY,
     name VARCHAR(80) COLLATE utf8mb4_bin NOT NULL UNIQUE COMMENT 'As on the invoice',
     name_length INT AS (CHAR_LENGTH(name)) STORED,
     notes TEXT,
     FULLTEXT KEY words (notes)
   ) ROW_FORMAT=COMPACT STATS_SAMPLE_PAGES=30 COMMENT='Zoë''s customers'`,
  `CREATE TABLE inv_orders (
     id BIGINT PRIMARY KEY,
     customer BIGINT,
     state ENUM('open', 'paid') NOT NULL DEFAULT 'open',
     total DECIMAL(12, 2),
     modified TIMESTAMP NULL ON UPDATE CURRENT_TIMESTAMP,
     KEY by_total (total DESC),
     CONSTRAINT inv_customer FOREIGN KEY (customer) REFERENCES inv_customers (id),
     CONSTRAINT inv_total CHECK (total >= 0)
   )`,
  `CREATE TABLE inv_visits (id INT PRIMARY KEY) PARTITION BY RANGE (id) (PARTITION early VALUES LESS THAN (1000), PARTITION late VALUES LESS THAN MAXVALUE)`,
  `CREATE SQL SECURITY INVOKER VIEW inv_open_orders AS SELECT id, total FROM inv_orders WHERE state = 'open' WITH CHECK OPTION`,
  `CREATE FUNCTION inv_gross(net DECIMAL(12, 2)) RETURNS DECIMAL(12, 2) DETERMINISTIC COMMENT 'With tax' RETURN net * 1.2`,
  `CREATE PROCEDURE inv_pay(IN wanted BIGINT) MODIFIES SQL DATA UPDATE inv_orders SET state = 'paid' WHERE id = wanted`,
  `CREATE TRIGGER inv_round BEFORE INSERT ON inv_orders FOR EACH ROW SET NEW.total = ROUND(NEW.total, 1)`,
  `CREATE TRIGGER inv_sign BEFORE INSERT ON inv_orders FOR EACH ROW PRECEDES inv_round SET NEW.total = ABS(NEW.total)`,
  `CREATE EVENT inv_yearly ON SCHEDULE EVERY 1 YEAR STARTS '2037-01-01' COMMENT 'Cleans up' DO DELETE FROM inv_visits`,
  `CREATE EVENT inv_paused ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' ON COMPLETION PRESERVE DISABLE DO DELETE FROM inv_visits`,
  ...(engine === 'mysql' ? [] : ['CREATE SEQUENCE inv_numbers START WITH 100 INCREMENT BY 0 MAXVALUE 1000000 NOCACHE CYCLE']),
  ...(engine === 'columnstore' ? ['CREATE TABLE inv_sales (sold DATE, amount DECIMAL(12, 2)) ENGINE=ColumnStore'] : []),
  `INSERT INTO inv_customers (id, name) VALUES (1, 'Kim')`,
  `INSERT INTO inv_orders (id, customer, total) VALUES (1, 1, 12.50)`,
];

export const administration = (engine: string, reader: Login, clerk: Login): string[] => [
  engine === 'mysql' ? `CREATE DATABASE ${SECOND_DATABASE}` : `CALL holdfast.create_database('${SECOND_DATABASE}')`,
  `ALTER DATABASE ${SECOND_DATABASE} CHARACTER SET latin1 COLLATE latin1_german2_ci`,
  `CREATE TABLE ${SECOND_DATABASE}.entries (id INT PRIMARY KEY, note VARCHAR(80))`,
  `INSERT INTO ${SECOND_DATABASE}.entries VALUES (1, 'Zoë')`,
  ...[reader, clerk, newLogin('inv_locked')].map(({ user, password }) => `CALL holdfast.create_user('${user}', '${password}')`),
  `CALL holdfast.lock_user('inv_locked', TRUE)`,
  `GRANT SELECT ON ${SECOND_DATABASE}.* TO app`,
  `GRANT SELECT ON app.inv_orders TO ${reader.user} WITH GRANT OPTION`,
  `GRANT SELECT (name), UPDATE (notes) ON app.inv_customers TO ${reader.user}`,
  `GRANT EXECUTE ON PROCEDURE app.inv_pay TO ${clerk.user}`,
  // Last, so that a replica on which the clerk can open this database has everything.
  `GRANT SELECT, INSERT, UPDATE ON ${SECOND_DATABASE}.* TO ${clerk.user}`,
];
