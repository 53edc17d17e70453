import { afterAll, expect, test } from 'vitest'
import { Child, fixture, killAllChildren } from './support/child.ts'
import { removeScratchFolders, scratchFolder } from './support/scratch-folder.ts'
import { setUps, withServers } from '../compatibility/outside-servers.ts'

afterAll(async () => {
  await killAllChildren()
  removeScratchFolders()
})

async function logOf(scenario: string, url: string, options = {}): Promise<unknown> {
  const script = [process.execPath, fixture('short-of-descriptors'), scenario, url, JSON.stringify(options)]
  const cwd = scratchFolder('descriptors')
  const program = Child.program('sh', ['-c', 'ulimit -n 512 && exec "$@"', 'sh', ...script], { cwd })
  expect(await program.ending(), program.errors).toEqual({ code: 0, signal: null })
  expect(program.lines).toEqual(['works'])
  return program.log
}

test.concurrent.each([
  ['blocks', 'the first line'],
  ['keys on disk', expect.stringMatching(/^waiting for a free file descriptor/)],
])('%s work after a shortage of file descriptors', async (scenario, msg) => {
  expect(await logOf(scenario, 'file:store')).toContainEqual(expect.objectContaining({ level: 40, msg }))
})

for (const [engine, setUp] of Object.entries(setUps))
  test(`on ${engine}, blocks work after a shortage, and the process exits`, { tags: 'long' }, async ({
    skip,
  }) => {
    for (const { missing } of Object.values(setUp)) if (missing !== undefined) skip(missing)
    await withServers(setUp, async ({ store }, options) => {
      await logOf('blocks', store.url, { ...options, configKeys: undefined })
    })
  })
