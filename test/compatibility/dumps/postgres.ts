import { execFileSync } from 'node:child_process'

/** The tables, functions and rows of a database, as plain SQL that loads without `psql`. */
export function dumpPostgres(url: string): string {
  const flags = ['--rows-per-insert=100', '--no-owner', '--no-privileges']
  const sql = execFileSync('pg_dump', [...flags, url], { encoding: 'utf8', maxBuffer: 2 ** 26 })
  // Commands of `psql`, and a setting that servers before 17 refuse.
  return sql.replaceAll(/^(\\(un)?restrict|SET transaction_timeout) .*\n/gm, '')
}
