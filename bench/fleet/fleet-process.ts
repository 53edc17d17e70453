import { type Operate, runClients } from '../load/closed-loop.ts'
import { answerParent } from '../scale/bench-process.ts'
import { type FleetSide, fleetSides } from './fleet-sides.ts'

let operate: Operate

const calls = {
  /** The first operation creates the tables. */
  async open({ side, url }: { readonly side: FleetSide; readonly url: string }) {
    operate = await fleetSides[side](url)
    await operate(0, 0)
  },
  run: (request: Parameters<typeof runClients>[1]) => runClients(operate, request),
}

export type FleetCalls = typeof calls

answerParent(calls)
