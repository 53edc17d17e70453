import { execFile } from 'node:child_process'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { NodeClient, type NodeStatus } from 'althing/engines'
import { createNodeWorld } from 'althing/world'
import { reservePorts } from '../../test/engines/servers/reserve-ports.ts'
import { ServerProcess } from '../../test/engines/servers/server-process.ts'
import { millisecondsOf } from '../milliseconds-of.ts'
import { ourCommand, SingleServer } from '../scale/single-server.ts'
import { clients, fill, operations, start } from './random-keys.ts'

const votesWithinMs = 30 * 60_000
/** Together the clients offer about 2,000 puts a second. A member never catches up with a leader that writes as fast as it can. */
const restMs = 25

export interface Joined {
  /** From each member's invitation until it votes. */
  readonly seconds: readonly number[]
  readonly putsPerSecond: number
  readonly elections: number
}

/** Two nodes join one, in turn, under load. While the second catches up, the first could start an election. Rejects if a put fails. */
export async function addMembers(folder: string, keys: number): Promise<Joined> {
  const leader = await SingleServer.ours(path.join(folder, 'member-1'))
  const members: ServerProcess[] = []
  const seconds: number[] = []
  let isJoining = true
  let puts = 0
  const joinBoth = async (): Promise<void> => {
    while (members.length < 2)
      seconds.push((await millisecondsOf(() => join(leader, folder, members))) / 1_000)
    isJoining = false
  }
  try {
    await start(leader)
    await fill(leader, keys)
    const { term } = await statusOf(leader)
    const loadMs = await leader.using((driver) => {
      const load = Array.from({ length: clients }, async () => {
        for (; isJoining; puts++) await operations.put(driver, keys).then(() => sleep(restMs))
      })
      return millisecondsOf(() => Promise.all([joinBoth(), ...load]))
    })
    return {
      seconds,
      putsPerSecond: (1_000 * puts) / loadMs,
      elections: (await statusOf(leader)).term - term,
    }
  } finally {
    isJoining = false
    for (const member of members) await member.kill()
    await leader.stop('SIGKILL')
  }
}

async function join(leader: SingleServer, folder: string, members: ServerProcess[]): Promise<void> {
  const invite = [ourCommand, 'member', 'add', '--url', `althing://${leader.address}`, '--json']
  const { stdout } = await promisify(execFile)(process.execPath, invite)
  const { id, token } = JSON.parse(stdout) as { readonly id: number; readonly token: string }
  const [listen, http] = (await reservePorts(2)).map((port) => `127.0.0.1:${port}`)
  const flags = [`--listen=${listen}`, `--http=${http}`, `--data=${path.join(folder, `member-${id}`)}`]
  const member = new ServerProcess(process.execPath, [ourCommand, 'join', token, ...flags])
  members.push(member)
  member.start()
  for (
    const endMs = performance.now() + votesWithinMs;
    member.isRunning && performance.now() < endMs;
    await sleep(250)
  )
    if ((await statusOf(leader)).members.some((each) => each.id === id && each.isVoter)) return
  throw new Error(`node ${id} did not become a voter:\n${member.log}`)
}

async function statusOf({ address }: SingleServer): Promise<NodeStatus> {
  const client = await NodeClient.open(createNodeWorld({ dataFolder: '.' }), address, { timeoutMs: 30_000 })
  return client.status().finally(() => client.close())
}
