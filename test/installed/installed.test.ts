// The package as its users get it: from an archive and from a git address, both made of sources alone.
import { join } from 'node:path'
import { afterAll, beforeAll, expect, inject, test } from 'vitest'
import { removeScratchFolders, scratchFolder } from '../processes/support/scratch-folder.ts'
import { RunningCluster, run, userFolder } from './user-folder.ts'

let scratch: string

beforeAll(() => {
  scratch = scratchFolder('installed')
})
afterAll(removeScratchFolders)

async function keepsAValue(folder: string): Promise<void> {
  const cluster = await RunningCluster.start(folder)
  try {
    await run(folder, 'npx', 'althing', 'put', 'greeting', 'hello')
    expect(await run(folder, 'npx', 'althing', 'get', 'greeting')).toBe('hello')
  } finally {
    await cluster.stop()
  }
}

test('installed from a git address, it runs a cluster', { tags: 'long' }, async () => {
  await keepsAValue(await userFolder(join(scratch, 'from-git'), `git+file://${inject('clone')}`))
})

test('installed from an archive, it runs a cluster', async () => {
  await keepsAValue(await userFolder(join(scratch, 'from-archive'), inject('archive')))
})
