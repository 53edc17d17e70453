import { once } from 'node:events'
import { readdirSync } from 'node:fs'
import { connect } from 'node:net'
import { afterAll, expect, test } from 'vitest'
import { killAllChildren } from './support/child.ts'
import { NodeCluster } from './support/node-cluster.ts'
import { removeScratchFolders } from './support/scratch-folder.ts'

afterAll(async () => {
  await killAllChildren()
  removeScratchFolders()
})

async function isListening(address: string): Promise<boolean> {
  const socket = connect(Number(address.split(':')[1]), '127.0.0.1')
  return await once(socket, 'connect')
    .then(() => true)
    .catch(() => false)
    .finally(() => socket.destroy())
}

test('a node that gets SIGTERM the moment it serves ends in good order', async () => {
  const member = (await NodeCluster.create(1)).member(1)
  const node = member.start()
  while (node.isRunning && !(await isListening(member.address))) continue
  node.signal('SIGTERM')
  expect(await node.ending(), node.errors).toEqual({ code: 0, signal: null })
  expect(readdirSync(member.storeFolder).filter((name) => name.endsWith('.tmp'))).toEqual([])
})
