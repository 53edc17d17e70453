import { DatabaseSync } from 'node:sqlite'
import { sqlite } from '../../workflows/sql/sql-database.ts'
import { testSql } from './sql-cases.test-support.ts'

testSql(() => sqlite(new DatabaseSync(':memory:')))
