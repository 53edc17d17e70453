import { afterAll, expect, test } from 'vitest'
import { Child, fixture, killAllChildren } from './support/child.ts'
import { removeScratchFolders, scratchFolder } from './support/scratch-folder.ts'

afterAll(async () => {
  await killAllChildren()
  removeScratchFolders()
})

test.concurrent.each([
  ['blocks', 'the first line'],
  ['keys on disk', 'waiting for a free file descriptor'],
])('%s work after a shortage of file descriptors', async (scenario, msg) => {
  const script = [
    process.execPath,
    fixture('short-of-descriptors'),
    scenario,
    `file:${scratchFolder('descriptors')}`,
  ]
  const program = Child.program('sh', ['-c', 'ulimit -n 512 && exec "$@"', 'sh', ...script])
  expect(await program.ending(), program.errors).toEqual({ code: 0, signal: null })
  expect(program.lines).toEqual(['works'])
  expect(program.log).toContainEqual(expect.objectContaining({ level: 40, msg }))
})
