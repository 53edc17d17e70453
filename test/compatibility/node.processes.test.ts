// The data folder and the backup of a node that earlier releases have written, with access control and two groups.
import { open } from 'althing'
import { afterAll, describe, expect, test } from 'vitest'
import { command, killAllChildren } from '../processes/support/child.ts'
import { removeScratchFolders, scratchFolder } from '../processes/support/scratch-folder.ts'
import { level } from '../levels/level.ts'
import { breaks } from './breaks.ts'
import { type Contents, testMasterKey } from './contents.ts'
import { answersOf, operator, tokenOf } from './node-contents.ts'
import { NodeOfRelease } from './node-of-release.ts'
import { expectContents, expectGoesOn, expectWorkResumes } from './opened-data.test-support.ts'
import {
  newestInCi,
  readJson,
  readStored,
  releases,
  releasesWithWork,
  storedBackup,
  unpackFolder,
} from './stored-data.ts'

afterAll(async () => {
  await killAllChildren()
  removeScratchFolders()
})

const signedIn = { user: operator.ALTHING_USER, password: operator.ALTHING_PASSWORD }
const options = { configKeys: [testMasterKey], timeout: '1m', ...signedIn } as const

describe.each(releases)('a node of %s', (release) => {
  const hasWork = releasesWithWork.includes(release)
  const recorded = readJson<Contents>(`${release}/node.answers.json`)
  const shop = tokenOf('shop', recorded)

  test('starts with all that was in it, answers as before, and goes on', newestInCi(release), async () => {
    const folder = scratchFolder('node')
    unpackFolder(readStored(`${release}/node.json.gz`), folder)
    const node = await NodeOfRelease.start(command, folder)
    const root = tokenOf('root', recorded)
    expect(breaks(recorded, await answersOf(node, root, Object.keys(recorded)))).toEqual([])
    await using althing = await open(node.url, options)
    await expectContents(althing, `${release}/node`)
    await expectGoesOn(althing)
    if (hasWork) await expectWorkResumes(althing, `${release}/node`)
    await althing.close()
    await expectRights(node, shop)
    await node.kill()
  })

  test('left a backup that becomes a new cluster', newestInCi(release), async () => {
    const node = await NodeOfRelease.restore(command, storedBackup(`${release}/node.bak`))
    await using althing = await open(node.url, options)
    await expectContents(althing, `${release}/node`)
    await expectGoesOn(althing)
    // The test above resumes the same work.
    if (hasWork && level === 'long') await expectWorkResumes(althing, `${release}/node`)
    await althing.close()
    await expectRights(node, shop)
    await node.kill()
  })
})

for (const release of releasesWithWork)
  test(`a backup of ${release} without blobs becomes a new cluster`, { tags: 'long' }, async () => {
    const backup = storedBackup(`${release}/node-without-blobs.bak`)
    const node = await NodeOfRelease.restore(command, backup, ['--blobs-elsewhere'])
    await using althing = await open(node.url, options)
    await expectContents(althing, `${release}/node`)
    await expectWorkResumes(althing, `${release}/node`, { except: 'files' })
  })

test('the recorded backups cover formats 1 to 3', () => {
  const backups = ['d5745e6/node', '9de544b/node-without-blobs', '9de544b/node']
  expect(backups.map((name) => readStored(`releases/${name}.bak`).readUInt32LE(8))).toEqual([1, 2, 3])
})

/** A token of the recorded release signs in, and reaches what it reached. */
async function expectRights(node: NodeOfRelease, token: string): Promise<void> {
  const env = { ALTHING_TOKEN: token }
  expect(await node.run(['get', 'order/1', '--url', '$URL/orders'], env)).toMatchObject({
    code: 0,
    answer: { value: 'new' },
  })
  expect(await node.run(['get', 'plain/text'], env)).toMatchObject({
    code: 1,
    answer: { error: { code: 'permission-denied' } },
  })
}
