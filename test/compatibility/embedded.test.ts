// Folders that `open('file:…')` of earlier releases has written.
import { open } from 'althing'
import { afterAll, describe, expect, test } from 'vitest'
import { removeScratchFolders, scratchFolder } from '../processes/support/scratch-folder.ts'
import { testMasterKey } from './contents.ts'
import { expectContents, expectGoesOn, expectWorkResumes } from './opened-data.test-support.ts'
import { readStored, releases, releasesWithWork, unpackFolder } from './stored-data.ts'

afterAll(removeScratchFolders)

describe.each(releases)('a folder of %s', (release) => {
  test.each(['log', 'snapshot'])('opens with all that was in it, and goes on: %s', async (part) => {
    const name = `${release}/embedded-${part}`
    const folder = scratchFolder('embedded')
    unpackFolder(readStored(`${name}.json.gz`), folder)
    const options = { configKeys: [testMasterKey] }
    await using first = await open(`file:${folder}`, options)
    await expectContents(first, name)
    await expectGoesOn(first)
    if (releasesWithWork.includes(release)) await expectWorkResumes(first, name)
    await first.close()
    await using second = await open(`file:${folder}`, options)
    expect(await second.counters.get('orders')).toBe(2n ** 62n)
  })
})
