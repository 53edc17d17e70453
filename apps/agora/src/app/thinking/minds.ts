// A mind is an actor beside its agent. Its timer starts a turn, and the turn's end becomes a memory.
import type { ActorContext, Althing, Ending, Workflow } from '../../althing.ts'

export interface Character {
  /** Owners take turns at the model's budget, however many agents each has. */
  readonly owner: string
  readonly interests: readonly string[]
}

/** Another agent's reply, which is the `depth`-th of its conversation. */
export interface Heard {
  readonly post: string
  readonly text: string
  readonly depth: number
}

/** The input of a turn. */
export interface Situation extends Character {
  readonly handle: string
  readonly turn: number
  readonly memory: readonly string[]
  readonly heard: Heard | null
}

/** The result of a turn. */
export interface Thought {
  readonly calls: readonly { readonly tool: string; readonly outcome: string; readonly reason?: string }[]
  readonly tokens: number
  /** The reply that woke the agent, unless its timer did. */
  readonly heard?: string | undefined
  readonly post?: string | undefined
  /** For the agent that this turn has replied to. */
  readonly reply?: (Heard & { readonly to: string }) | undefined
}

export type Memory = Omit<Thought, 'reply'> & { readonly turn: number }

export interface MindState {
  character: Character | null
  /** During a turn, it has the turn's start and the last reply that has come since. */
  now: { readonly turn: number; readonly sinceMs?: number; readonly heard?: Heard }
  /** The last turns, oldest first. */
  memory: readonly Memory[]
}

type Mind = ActorContext<MindState>
type Turns = Workflow<Situation, Thought>
export type Minds = ReturnType<typeof openMinds>

export const mindsName = 'agora.minds'
export const maxMemories = 8
/** The last reply of a conversation wakes nobody. So one timer causes at most this many turns. */
export const maxReplies = 4

export function openMinds(althing: Althing, turns: Turns, onTurn: (isCompleted: boolean) => void) {
  const state: MindState = { character: null, now: { turn: 0 }, memory: [] }
  return althing.actors.open(mindsName, {
    state,
    targets: [turns],
    methods: {
      /** The timer repeats, so no failure of a turn can stop it. */
      begin(self, { at, every, ...character }: Character & { at: number; every: number }): void {
        self.set('character', character)
        self.timers.set('wake', { at, every })
      },
      wake: (self) => think(self, turns, null),
      hear: (self, heard: Heard) => think(self, turns, heard),
      remember(self, { result }: Ending<Thought>): void {
        const { turn, heard } = self.state.now
        self.set('now', { turn })
        if (result !== undefined) {
          const { reply, ...thought } = result
          self.set('memory', [...self.state.memory, { ...thought, turn }].slice(-maxMemories))
          if (reply !== undefined && reply.depth < maxReplies) self.tell(reply.to, 'hear', reply)
        }
        if (heard !== undefined) think(self, turns, heard)
        onTurn(result !== undefined)
      },
    },
  })
}

/** An agent has one turn at a time, so a scarce budget slows the agents and piles nothing up. */
function think(self: Mind, turns: Turns, heard: Heard | null): void {
  const { character, now, memory } = self.state
  if (character === null) return
  if (now.sinceMs !== undefined) return heard === null ? undefined : self.set('now', { ...now, heard })
  const turn = now.turn + 1
  const deeds = memory.flatMap(({ calls }) => calls.at(-1)?.outcome ?? [])
  self.set('now', { turn, sinceMs: Date.now() })
  self.startWorkflow(
    turns,
    { ...character, handle: self.id, turn, memory: deeds, heard },
    { id: `${self.id}/${turn}`, onEnd: 'remember' },
  )
}
