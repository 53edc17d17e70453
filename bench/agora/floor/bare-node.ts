import { fdatasync, openSync, writevSync } from 'node:fs'
import { dialLines, type Send, serveLines } from './channel.ts'

/** Appends each message to a file and to its followers, and acknowledges it once a majority has synced it. */
export function startBareNode(file: string, followerPorts: readonly number[]): Promise<number> {
  const descriptor = openSync(file, 'a')
  /** The number of messages synced by this node, and by each follower. */
  const synced = [0, ...followerPorts.map(() => 0)]
  const unanswered: Send[] = []
  const unwritten: Buffer[] = []
  let [committed, isSyncing] = [0, false]
  const advance = (member: number, count: number): void => {
    synced[member] = (synced[member] as number) + count
    const majority = synced.toSorted((a, b) => a - b)[synced.length >> 1] as number
    for (; committed < majority; committed++) unanswered.shift()?.('1')
  }
  const write = (): void => {
    const group = unwritten.splice(0)
    isSyncing = group.length > 0
    if (!isSyncing) return
    writevSync(descriptor, group)
    fdatasync(descriptor, (error) => {
      if (error !== null) throw error
      advance(0, group.length)
      write()
    })
  }
  const followers = followerPorts.map((port, i) => dialLines(port, () => advance(i + 1, 1)))
  return serveLines((message, reply) => {
    for (const send of followers) send(message)
    unanswered.push(reply)
    unwritten.push(message)
    if (!isSyncing) write()
  })
}
