import { open } from 'althing'
import { afterAll, expect, test } from 'vitest'
import { removeScratchFolders, scratchFolder } from './support/scratch-folder.ts'
import { Child, killAllChildren } from './support/child.ts'

afterAll(removeScratchFolders)
afterAll(killAllChildren)

test('a command keeps its remark out of the output', async () => {
  const url = `file:${scratchFolder('remarks')}`
  const althing = await open(url)
  const mails = althing.queues.open('mails', { attempts: 1 })
  mails.process(() => Promise.reject(new Error('down')))
  for (const id of ['to-ada', 'to-bob'])
    await expect((await mails.add(1, { id })).result()).rejects.toThrow('down')
  await althing.close()
  const child = Child.command(['queues', 'replay', 'mails', '--dry-run', '--url', url])
  await child.ending()
  expect(child.lines).toEqual([expect.stringMatching(/^would .*\b2\b/)])
  expect(child.lines.join()).not.toContain('to-ada')
  expect(child.errors).toContain('to-ada')
})
