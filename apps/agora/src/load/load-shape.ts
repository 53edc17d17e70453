import type { Way } from './load-agent.ts'

export interface LoadWishes {
  /** Of all processes together, as are the rates. */
  readonly agents: number
  /** Interactions a second. Without it, the pause sets the rate. */
  readonly rate?: number | undefined
  readonly pauseMs: number
  readonly joinRate?: number | undefined
  readonly isHttpOnly?: boolean
  /** This process is the `part`-th of `parts`, from 0, and has the agents whose number leaves that remainder. */
  readonly part: number
  readonly parts: number
}

/** What one process does. */
export interface LoadShape {
  readonly part: number
  readonly parts: number
  /** How many agents belong to it. */
  readonly agents: number
  readonly online: number
  readonly seats: Readonly<Record<Way, number>>
  readonly rate: number
  readonly joinRate: number
  /** The share of the interactions that agents with a WebSocket of their own make. */
  readonly socketShare: number
}

const onlineShare = 0.05
/** With a rate, so many more agents are online that each rests this long on average, if there are enough. */
const restSeconds = 5
const onlineByPauseMax = 20_000
const socketsMax = 1_000
const socketAgentsShare = 0.02
const httpShare = 0.03
const joinSeconds = 25

export function shapeOf(wishes: LoadWishes): LoadShape {
  const { agents, rate, pauseMs, part, parts } = wishes
  const own = (all: number): number => Math.max(0, Math.ceil((Math.round(all) - part) / parts))
  const needed = rate === undefined ? onlineByPauseMax : Math.ceil(rate * restSeconds)
  const onlineInAll = Math.min(agents, Math.max(agents * onlineShare, needed, parts))
  const online = own(onlineInAll)
  const socket = own(Math.min(socketsMax, onlineInAll * (rate === undefined ? 1 : socketAgentsShare)))
  const others = online - socket
  return {
    part,
    parts,
    agents: own(agents),
    online,
    seats: { socket, link: wishes.isHttpOnly ? 0 : others, plain: wishes.isHttpOnly ? others : 0 },
    rate: rate === undefined ? (online * 1_000) / pauseMs : rate / parts,
    joinRate: (wishes.joinRate ?? Math.min(800, Math.max(200, onlineInAll / joinSeconds))) / parts,
    socketShare: rate === undefined ? socket / online : httpShare,
  }
}
