// Folders with a stream job that earlier versions have written: see `record-streams.ts`.
import { readdirSync } from 'node:fs'
import { type Althing, open } from 'althing'
import { afterAll, expect, test } from 'vitest'
import { removeScratchFolders, scratchFolder } from '../processes/support/scratch-folder.ts'
import { readStored, storedFile, unpackFolder } from './stored-data.ts'
import { publishTimed, runOperators } from './stream-contents.ts'

afterAll(removeScratchFolders)

const beforeSavepoint = ['distinct first', 'join first old']
const afterSavepoint = [
  ...['first', 'second', 'unread'].map((click) => `lookup ${click} old`),
  ...['second', 'unread', 'last'].map((click) => `join ${click} new`),
  'lookup last new',
  'sliding 100-200 4',
  'session 110-190 4',
  'timer first second unread last',
  'distinct closing',
]

async function resultsOf({ topics }: Althing, name: string): Promise<string[]> {
  const found: string[] = []
  for await (const { data } of topics.open<string>(name).read({ until: 'end' })) found.push(data)
  return found.sort()
}

function opened(name: string): Promise<Althing> {
  const folder = scratchFolder('streams')
  unpackFolder(readStored(`streams/${name}`), folder)
  return open(`file:${folder}`)
}

test.each(readdirSync(storedFile('streams')))(
  'the job of %s goes on, also from its savepoint',
  async (name) => {
    await using althing = await opened(name)
    await publishTimed(althing, 'prices', [
      ['new', 135],
      ['closing', 900],
    ])
    await publishTimed(althing, 'clicks', [
      ['last', 140],
      ['closing', 1_000],
    ])
    for (const [job, options, earlier] of [
      ['operators', {}, beforeSavepoint],
      ['again', { savepoint: 'kept' }, []],
    ] as const) {
      await using _job = await runOperators(althing, job, options)
      await expect
        .poll(() => resultsOf(althing, job), { timeout: 60_000 })
        .toEqual([...earlier, ...afterSavepoint].sort())
    }
  },
)

test('a job of the first format is converted when it runs', async () => {
  await using althing = await opened('9873307.json.gz')
  const key = '/althing/streams/jobs/operators/job'
  const stored = async () => Buffer.from((await althing.raw.range({ key })).kvs[0]?.value ?? []).toString()
  expect(await stored()).not.toContain('"format":2')
  await using _job = await runOperators(althing, 'operators')
  await expect.poll(stored, { timeout: 60_000 }).toContain('"format":2')
})
