import { expect, test } from 'vitest'
import { connectionOf } from './dump-source.ts'

test("pg_dump gets the servers and TLS settings, but neither the password nor Althing's parameters as arguments", () => {
  expect(
    connectionOf('postgres://app:p%40ss@a:1,b:2/shop?schema=x&sslmode=no-verify&connection_limit=3'),
  ).toEqual({
    args: ['--dbname=postgresql://app@a:1,b:2/shop?target_session_attrs=read-write&sslmode=require'],
    env: { PGPASSWORD: 'p@ss' },
  })
})
