import { answerParent } from '../scale/bench-process.ts'
import { type Client, loadEntry, type Role } from './entry.ts'
import { offer, saturate, type Stage } from './open-loop.ts'

let client: Client

const calls = {
  async serve({ name, argument }: { name: string; argument: string }): Promise<string> {
    const entry = await loadEntry(name)
    if (entry.serve === undefined) throw new Error(`the entry ${name} has no serve()`)
    return await entry.serve(argument)
  },
  async connect({ name, address, role }: { name: string; address: string; role: Role }): Promise<void> {
    client = await (await loadEntry(name)).connect(address, role)
  },
  saturate: ({ callers, ms }: { callers: number; ms: number }) => saturate(client, callers, ms),
  offer: (stages: readonly Stage[]) => offer(client, stages),
  hasLostLease: async () => await client.hasLostLease?.(),
}

export type EntryCalls = typeof calls

answerParent(calls)
