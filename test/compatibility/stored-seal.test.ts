// A seal and a process's report, as 0.4 stores them.
import { expect, test } from 'vitest'
import { open } from '../../src/index.ts'
import { processFindings } from '../../src/programs/diagnosis/work-findings.ts'

const samples = {
  '/althing/accepted/~failures/3fa1':
    '{"program":"web-1, process 7","failures":[{"message":"cannot use the home","error":"refused","subject":{"home":"east"},"forMs":10000}]}',
  '\u0001althing/migration-seal': '{"store":"keys moved","log":"topics moved","blobs":"blobs moved"}',
}

test('stored seals and reports keep their meaning', async () => {
  await using althing = await open('memory:')
  const then = Object.entries(samples).map(
    ([key, text]) => ({ op: 'put', key, value: Buffer.from(text) }) as const,
  )
  await althing.raw.txn({ then })
  expect(await processFindings(althing.raw)).toMatchObject([{ severity: 'problem', forMs: 10_000 }])
  await expect(althing.store.put('a', 1)).rejects.toThrow('keys moved')
  await expect(althing.topics.open('t').publish(1)).rejects.toThrow('topics moved')
  await expect((await althing.raw.openBlobs?.())?.put('b', new Uint8Array(1))).rejects.toThrow('blobs moved')
})
