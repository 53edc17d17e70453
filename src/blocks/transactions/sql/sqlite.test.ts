import { test } from 'vitest'
import { testSql } from './sql-cases.test-support.ts'
import { sqlite, type SqliteConnection } from '../../workflows/sql/sql-database.ts'

const builtIn = process.getBuiltinModule('node:sqlite') as
  | { DatabaseSync: new (path: string) => SqliteConnection }
  | undefined

if (builtIn === undefined)
  test('SQLite', ({ skip }) => skip('node:sqlite needs Node.js 22; the long tests run it on a later version'))
else testSql(() => sqlite(new builtIn.DatabaseSync(':memory:')))
