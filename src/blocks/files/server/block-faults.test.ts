import { expect, test } from 'vitest'
import { effort } from '../../../../test/levels/level.ts'
import { isAlthingError } from '../../../core/contracts/errors.ts'
import { eventually, sleep } from '../../../cluster/node/growing-cluster.test-support.ts'
import { type BlockScene, blockBytes, withBlocks } from './block-cluster.test-support.ts'

const seeds = Array.from({ length: Number(process.env['BLOCK_SEEDS'] ?? effort(1, 2)) }, (_, i) => i + 1)

/** Replaces, deletes and reads one key. A read must find the last acknowledged content, or one whose write has an unknown outcome. */
class Owner {
  acknowledged = 0
  #possible: (Buffer | undefined)[] = [undefined]
  readonly #scene: BlockScene
  readonly #key: string

  constructor(scene: BlockScene, key: string) {
    this.#scene = scene
    this.#key = key
  }

  async step(): Promise<void> {
    const { blobs, world } = this.#scene
    const choice = world.random.float()
    if (choice < 0.5) return await this.check().catch(passing)
    const bytes =
      choice < 0.6 ? undefined : Buffer.alloc(world.random.integer(0, 3 * blockBytes), world.random.bytes(13))
    try {
      await (bytes === undefined ? blobs.delete(this.#key) : blobs.put(this.#key, bytes))
      this.#possible = [bytes]
      this.acknowledged++
    } catch (error) {
      passing(error)
      if (isAlthingError(error) && error.outcome !== 'none') this.#possible.push(bytes)
    }
  }

  async check(): Promise<void> {
    const found = await this.#scene
      .read(this.#key)
      .catch((error: unknown) =>
        isAlthingError(error, 'not-found') ? undefined : Promise.reject(error as Error),
      )
    expect(
      this.#possible.some((bytes) => (bytes === undefined ? found === undefined : found?.equals(bytes))),
    ).toBe(true)
  }
}

function passing(error: unknown): void {
  if (!isAlthingError(error) || !error.retryable) throw error
}

/** One node at a time loses power, stands still or is cut off. Bits flip on node 1 alone, so no block loses both of its first two copies. */
async function strike(scene: BlockScene): Promise<void> {
  const { world, cluster } = scene
  const { simulation } = cluster
  const node = world.random.integer(1, cluster.nodes.size)
  const process = cluster.processOf(node)
  const lasting = (): Promise<void> => sleep(world, world.random.integer(100, 9_000))
  scene.diskOf(1).flipRandomBit((path) => path.includes('/blocks/'))
  const kind = world.random.integer(0, 2)
  if (kind === 0) {
    await scene.crash(node)
    await lasting()
    await scene.start(node)
  } else if (kind === 1) {
    simulation.after(0, () => process.pause())
    await lasting()
    simulation.after(0, () => process.resume())
  } else {
    const heal = simulation.network.isolate(process.host)
    await lasting()
    heal()
  }
  await sleep(world, world.random.integer(1, 2_000))
}

test.each(seeds)(
  'under faults nothing acknowledged is lost, no wrong byte is read, and all copies come back: seed %i',
  (seed) =>
    withBlocks(
      { nodes: seed % 2 === 0 ? 10 : 4, seed, deadAfterMs: 3_000, tidyEveryMs: 1_000, coldAfterMs: 2_000 },
      async (scene) => {
        const { world } = scene
        const owners = ['a', 'b', 'c'].map((key) => new Owner(scene, key))
        let isOver = false
        const working = Promise.all(
          owners.map(async (owner) => {
            for (; !isOver; await sleep(world, world.random.integer(0, 3_000))) await owner.step()
          }),
        )
        await Promise.race([
          working,
          (async () => {
            for (let n = 0; n < 8; n++) await strike(scene)
          })(),
        ])
        isOver = true
        await working
        await sleep(world, 5_000)
        await scene.admin.scrub()
        await scene.whenWhole()
        for (const owner of owners) await owner.check()
        expect(owners.reduce((sum, { acknowledged }) => sum + acknowledged, 0)).toBeGreaterThan(5)
        const listed = () => scene.records.reduce((sum, { pieces }) => sum + pieces.length, 0)
        await eventually(
          world,
          'only listed files are left',
          () => scene.files.filter((path) => path.endsWith('.block')).length === listed(),
        )
      },
    ),
)
