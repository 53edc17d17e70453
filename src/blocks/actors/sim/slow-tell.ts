import type { User } from '../../../testing/recipe-simulation/user.ts'
import { ActorService } from '../actor-service.ts'
import type { Actors } from '../actor-types.ts'

const workMs = 62_000

/** Simulates a tell that takes over a minute, with no `timeout`. It must end, and only a new owner may restart it. */
export class SlowTell {
  readonly #tokens = new Set<number>()

  /** Resolves when the tell's result is stored. */
  async run(user: User): Promise<void> {
    const service = new ActorService(user)
    const imports = service.open('imports', {
      state: { isDone: false },
      partitions: 1,
      methods: {
        load: async (self) => {
          if (self.state.isDone) return
          if (this.#tokens.has(self.token))
            user.violated(
              'slow-work-runs-once',
              'a slow tell was begun again, although it has no timeout and its host has kept the actor',
            )
          this.#tokens.add(self.token)
          await user.pause(workMs, self.signal)
          self.set('isDone', true)
        },
      },
    })
    await user.insisted(() => imports.tell('ada', 'load'))
    await user.insisted(() => imports.host({ ttl: user.ttlMs }))
    while ((await user.tried(() => imports.peek([{ id: 'ada', field: 'isDone' }])))?.[0] !== true) {
      await replayParked(user, imports)
      await user.pause(2_000)
    }
    await service.close()
  }
}

/** Faults can kill so many hosts in a row that a harmless message is blamed. This replays it, as an operator would. */
export async function replayParked(
  user: User,
  actors: Pick<Actors<never>, 'deadLetters' | 'replayDeadLetter'>,
): Promise<void> {
  const letters = await user.tried(async () => await actors.deadLetters({ limit: 1_000 }))
  for (const { id, error } of letters ?? [])
    if (isParked(error)) await user.tried(() => actors.replayDeadLetter(id), ['not-found'])
}

export function isParked(text: string): boolean {
  return text.includes('its process died')
}
