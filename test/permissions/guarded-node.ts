import { openClusterNode } from '../../src/blocks/open-node.ts'
import type { Grant } from '../../src/cluster/access/grants.ts'
import { NodeClient } from '../../src/cluster/client/node-client.ts'
import type { World } from '../../src/core/contracts/world.ts'
import { Simulation } from '../../src/testing/world/simulation.ts'
import { sleep } from '../random-program/random-program.ts'

const address = 'node:7400'
export const url = `althing://${address}`

/** A simulated node with access control, and one application. */
export interface GuardedNode {
  readonly world: World
  readonly token: string
  readonly rootToken: string
  /** The application's warnings and errors. */
  readonly logged: string[]
  /** Replaces the application's permissions in one step. */
  readonly allow: (grants: readonly Grant[]) => Promise<void>
  /** The audit log's lines for refused calls, at most ten a second. */
  readonly denials: () => Promise<readonly string[]>
}

export async function withGuardedNode(body: (node: GuardedNode) => Promise<void>): Promise<void> {
  const simulation = new Simulation({ seed: 1 })
  let nodeWorld: World
  simulation.process('node', async (world) => {
    nodeWorld = world
    const members = [{ id: 1, address }]
    await openClusterNode({ world, id: 1, members, clusterId: 'test', access: { auditLog: 'audit.log' } })
  })
  const denials = async () =>
    Buffer.from(await nodeWorld.disk.read('audit.log'))
      .toString()
      .split('\n')
      .filter((line) => line.includes('"denied"'))
  let isDone = false
  simulation.process('application', async (world) => {
    await sleep(world, 3_000)
    const logged: string[] = []
    const log: World['logger']['log'] = (level, message, fields = {}) => {
      if (level === 'warn' || level === 'error') logged.push([message, ...Object.values(fields)].join(' '))
    }
    await body({ world: { ...world, logger: { log } }, logged, denials, ...(await enableAccess(world)) })
    isDone = true
  })
  await simulation.runUntil(() => isDone, { limitMs: 600_000 })
}

async function enableAccess(world: World): Promise<Pick<GuardedNode, 'token' | 'rootToken' | 'allow'>> {
  let credentials: { token: string } | undefined
  const operate = async (...call: Parameters<NodeClient['operate']>) => {
    const client = await NodeClient.open(world, address, { credentials })
    return (await client.operate(...call).finally(() => client.close())) as { token: string }
  }
  credentials = { token: (await operate('access.enable', null)).token }
  await operate('access.user.add', { name: 'app' })
  let roles = 0
  return {
    rootToken: credentials.token,
    token: (await operate('access.token.create', { user: 'app' })).token,
    async allow(grants) {
      const name = `role-${++roles}`
      await operate('access.role.add', { name })
      for (const grant of grants) await operate('access.role.grant', { name, grant: { ...grant } })
      await operate('access.user.roles', { name: 'app', roles: [name] })
    },
  }
}
