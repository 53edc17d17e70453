/** The lab's guided tour: ten classic situations (stops). Their marked moments are found in the run, not hard-coded. */
import type { LabMessage, LabRun, NodeState, Scenario } from './lab-run.ts'
import { runLab } from './run-lab.ts'
import { decodeScenario } from './scenario.ts'

interface Moment {
  readonly atMs: number
  /** The node to highlight. */
  readonly node: number
}

/**
 * Finds a moment in a run, from the time of the previous mark. `action(n)` and `answer(n)` mean the link's action n.
 */
type Finder = (run: LabRun, fromMs: number) => Moment | undefined

const action =
  (actionIndex: number): Finder =>
  ({ scenario, actions }) => {
    const atMs = scenario.actions[actionIndex]?.atMs
    const node = actions[actionIndex]?.nodes[0] ?? 1
    return atMs === undefined ? undefined : { atMs, node }
  }

const answer =
  (actionIndex: number): Finder =>
  ({ operations }) => {
    const { endMs, node = 0 } = operations.find((each) => each.action === actionIndex) ?? {}
    return endMs === undefined ? undefined : { atMs: endMs, node }
  }

/** Finds the first node that enters such a state. */
const becomes =
  (holds: (state: NodeState, node: number) => boolean): Finder =>
  ({ states }, fromMs) =>
    states
      .flatMap((each, i) =>
        each
          .filter(
            (state, k) => state.atMs >= fromMs && holds(state, i + 1) && !holds(each[k - 1] ?? state, i + 1),
          )
          .map(({ atMs }) => ({ atMs, node: i + 1 })),
      )
      .sort((a, b) => a.atMs - b.atMs)[0]

const sent =
  (holds: (message: LabMessage) => boolean): Finder =>
  ({ messages }, fromMs) => {
    const message = messages.find((each) => each.sentMs >= fromMs && holds(each))
    return message && { atMs: message.sentMs, node: message.from }
  }

const end: Finder = ({ endMs }) => ({ atMs: endMs, node: 1 })
const leads = becomes(({ rank }) => rank === 'leads')
const holds = ({ log }: NodeState, text: string): boolean => log.some((entry) => entry.text === text)
const suspects = ({ fields }: NodeState, node: number): boolean =>
  String(fields['suspects']).includes(`${node}`)

/** Each stop lists its marks in the order of time. */
const stops = {
  'split-vote': {
    link: 'raft_5_789_3600_kill.1500.leader',
    marks: {
      'leader-dies': action(0),
      /** Two nodes ask for votes in term 2. */
      'two-candidates': becomes(({ role }) => role === 'candidate'),
      /** Each has two votes of five, and needs three. */
      'votes-split': sent(
        ({ kind, details, from }) => kind === 'requestVoteReply' && !details['granted'] && from < 3,
      ),
      /** The timeouts are random, so this time one node is first. */
      'next-term': becomes(({ fields }) => fields['term'] === 3),
      elected: leads,
    },
  },
  'stale-leader': {
    link: 'raft_5_1_4500_write.1200.leader.1_split.1600.leader-follower_write.1650.leader.2_read.1700.leader_write.2600.leader.3_heal.3400',
    marks: {
      /** The leader and one follower are cut off from the other three. */
      split: action(1),
      /** The leader does not know yet. It takes x=2, which it cannot commit. */
      'takes-write': becomes((state) => holds(state, 'x=2')),
      /** It has heard no majority for a timeout. It steps down, and refuses the read that has waited. */
      'steps-down': answer(3),
      'new-leader': leads,
      'majority-commits': answer(4),
      /** After the heal, the new leader's log replaces x=2. */
      overwritten: becomes((state) => !holds(state, 'x=2')),
    },
  },
  'lost-quorum': {
    link: 'paxos_5_1_3800_kill.1200.last_kill.1200.last_write.1500.leader.1_kill.2000.last_write.2100.leader.2',
    marks: {
      'two-down': action(0),
      /** Three of five are a majority. */
      'still-commits': answer(2),
      'third-down': action(3),
      /** The leader steps down. The client cannot know what will become of x=2. */
      'write-in-doubt': answer(4),
      'no-quorum': end,
    },
  },
  'blocked-2pc': {
    link: '2pc_4_1_2400_write.300.1.1_write.1000.1.2_kill.1036.1_read.1500.2',
    marks: {
      /** A transaction without faults: prepare, votes, commit. */
      commits: answer(0),
      /** In the next one, the parties vote yes and lock x. */
      prepared: becomes(({ fields }) => fields['state'] === 'prepared'),
      'coordinator-dies': action(2),
      'read-waits': action(3),
      blocked: end,
    },
  },
  'split-3pc': {
    link: '3pc_5_1_2200_write.300.1.1_split.375.1-2-3',
    marks: {
      /** All have voted yes. */
      precommit: sent(({ kind }) => kind === 'precommit'),
      /** The precommit reaches 2 and 3, but not 4 and 5. */
      split: action(1),
      /** The parties stop waiting and ask each other. They take those that are silent for dead. */
      'parties-ask': sent(({ kind }) => kind === 'state'),
      aborts: becomes(({ fields }) => fields['state'] === 'aborted'),
      commits: becomes(({ fields }) => fields['state'] === 'committed'),
    },
  },
  'one-liar': {
    link: 'pbft_4_1_2400_lie.600.1_write.800.1.1_write.1600.3.2_read.2000.4',
    marks: {
      'primary-lies': action(0),
      /** The backups get different entries for one slot, so none gets a quorum. */
      equivocates: becomes((state) => holds(state, 'forged')),
      'view-change': sent(({ kind }) => kind === 'view-change'),
      'new-primary': leads,
      commits: answer(2),
    },
  },
  'two-liars': {
    link: 'pbft_4_1_1200_lie.600.1_lie.600.2_write.800.1.1',
    marks: {
      /** Four replicas tolerate one. */
      'two-lie': action(1),
      /** Both liars vote for x=1 towards node 3, and for a forged entry towards node 4. */
      equivocate: becomes((state) => holds(state, 'forged')),
      /** Each honest replica has three votes, and they commit different entries. */
      disagreement: becomes(({ log }) =>
        log.some(({ text, isCommitted }) => text === 'forged' && isCommitted),
      ),
    },
  },
  'stale-read': {
    link: 'quorum_3_1_2200_write.600.1.1.3_slow.1000.3.400_write.1100.1.2.2_read.1300.3.1_read.1800.3.1',
    marks: {
      /** Messages to node 3 take 400 ms longer. */
      slow: action(1),
      /** x=2 is acknowledged by W = 2 of N = 3 copies. */
      written: answer(2),
      /** A read with R = 1 returns 1, because R + W is not more than N. */
      stale: answer(3),
      'catches-up': becomes(({ fields }, node) => node === 3 && fields['x'] === 2),
      fresh: answer(4),
    },
  },
  'chain-repair': {
    link: 'chain_4_1_3800_write.600.leader.1_kill.1200.follower_write.1300.leader.2_revive.2600',
    marks: {
      'middle-dies': action(1),
      /** x=2 gets no further than the head. */
      'write-waits': action(2),
      /** The head asks the master for a chain without node 2. */
      'head-asks': sent(({ kind }) => kind === 'changeView'),
      commits: answer(2),
      /** Node 2 is back, has caught up, and becomes the tail. */
      rejoins: becomes(({ role }, node) => node === 2 && role === 'tail'),
    },
  },
  'refuted-suspicion': {
    link: 'swim_5_6_4000_cut.1000.3_heal.1900',
    marks: {
      cut: action(0),
      /** A ping to node 3 has no answer, so its sender asks others to try. */
      'indirect-probe': sent(({ kind, details }) => kind === 'pingRequest' && details['target'] === 3),
      suspected: becomes((state) => suspects(state, 3)),
      /** After the heal, node 3 hears of it and raises its incarnation. */
      refuted: becomes(({ fields }, node) => node === 3 && fields['incarnation'] !== 0),
      /** The news spreads on the probes. Nobody has declared node 3 failed. */
      cleared: becomes((state) => !suspects(state, 3)),
    },
  },
} as const satisfies Record<string, { link: string; marks: Record<string, Finder> }>

export type TourId = keyof typeof stops

/** Such as `split-vote.elected`. */
export type MarkId = { [Id in TourId]: `${Id}.${keyof (typeof stops)[Id]['marks'] & string}` }[TourId]

export interface Mark extends Moment {
  readonly id: MarkId
}

export const tourIds = Object.keys(stops) as readonly TourId[]

export function tourScenario(id: TourId): Scenario {
  return decodeScenario(stops[id].link)
}

export function markIdsOf(id: TourId): MarkId[] {
  return Object.keys(stops[id].marks).map((name) => `${id}.${name}` as MarkId)
}

/** The marked moments of a stop, in order. `run` saves running its scenario again. */
export function tourMarks(id: TourId, run: LabRun = runLab(tourScenario(id))): Mark[] {
  const marks: Mark[] = []
  for (const [name, find] of Object.entries<Finder>(stops[id].marks)) {
    const moment = find(run, marks.at(-1)?.atMs ?? 0)
    if (moment !== undefined) marks.push({ id: `${id}.${name}` as MarkId, ...moment })
  }
  return marks
}
