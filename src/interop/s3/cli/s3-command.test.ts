import { expect, test } from 'vitest'
import { runCommand } from '../../../programs/command/command-run.test-support.ts'

// Without its file of keys it never listens.
test.each([
  [['--listen', '0.0.0.0:0'], /--listen.*--insecure/s],
  [['--cert', 'cert.pem'], /--key.*--cert/s],
  [[], /no-such\.keys cannot be read/],
])('althing s3 refuses to start with %j', async (args, message) => {
  const { code, err } = await runCommand(['s3', '--url', 'memory:', '--keys', 'no-such.keys', ...args])
  expect([code, err]).toEqual([2, expect.stringMatching(message)])
})
