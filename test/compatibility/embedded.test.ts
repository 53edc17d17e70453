// Folders that `open('file:…')` of earlier releases has written.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { open } from 'althing'
import { afterAll, describe, expect, test } from 'vitest'
import { effort, longUnless } from '../levels/level.ts'
import { removeScratchFolders, scratchFolder } from '../processes/support/scratch-folder.ts'
import { testMasterKey } from './contents.ts'
import { expectContents, expectGoesOn, expectWorkResumes } from './opened-data.test-support.ts'
import {
  readJson,
  readStored,
  releases,
  releasesWithWork,
  isStored,
  unpackFolder,
  unreleased,
} from './stored-data.ts'

afterAll(removeScratchFolders)

describe.each(releases)('a folder of %s', (release) => {
  const cases: [part: string, cacheBytes: number | undefined][] = [
    ['log', undefined],
    ['snapshot', undefined],
    ['snapshot', 4_096],
  ]
  if (isStored(`${release}/embedded-disk.json.gz`)) cases.push(['disk', 4_096])

  // CI converts the oldest release's snapshot, and opens the newest release's log and keys on disk.
  const isInCi = (part: string, cacheBytes: number | undefined): boolean =>
    release === releases.at(-1) ? part !== 'snapshot' : release === releases[0] && cacheBytes !== undefined

  for (const [part, cacheBytes] of cases)
    test(
      `opens with all that was in it, and goes on: ${part}, cache ${cacheBytes}`,
      longUnless(isInCi(part, cacheBytes)),
      async () => {
        const name = `${release}/embedded-${part}`
        const folder = scratchFolder('embedded')
        unpackFolder(readStored(`${name}.json.gz`), folder)
        const options = { configKeys: [testMasterKey], cacheBytes }
        // With so small a cache, each call reads the disk. More scenarios at once would keep a call waiting for seconds.
        const atOnce = cacheBytes === undefined ? undefined : 6
        await using first = await open(`file:${folder}`, options)
        await expectContents(first, name)
        await expectGoesOn(first)
        if (releasesWithWork.includes(release)) await expectWorkResumes(first, name, { atOnce })
        await first.close()
        expect(existsSync(join(folder, 'store/groups/1/keys-1-values'))).toBe(cacheBytes !== undefined)
        await using second = await open(`file:${folder}`, options)
        expect(await second.counters.get('orders')).toBe(2n ** 62n)
      },
    )
})

const scenarioCount = (name: string): number => Object.keys(readJson<object>(`${name}.work.json`)).length

/** Oldest first, since scenarios are only ever added. */
const newerFolders = unreleased()
  .map((recording) => `${recording}/embedded-log`)
  .filter((name) => isStored(`${name}.json.gz`))
  .sort((a, b) => scenarioCount(a) - scenarioCount(b))

test.each(effort(newerFolders.slice(-1), newerFolders))('%s opens, and its work resumes', async (name) => {
  const folder = scratchFolder('embedded')
  unpackFolder(readStored(`${name}.json.gz`), folder)
  await using althing = await open(`file:${folder}`, { configKeys: [testMasterKey] })
  await expectContents(althing, name)
  await expectWorkResumes(althing, name)
})
