import { open } from 'althing'
import { Migration, type MigrationOptions } from 'althing/migration'
import type { World } from '../../src/core/contracts/world.ts'

interface Move extends Pick<MigrationOptions, 'withoutTopics' | 'withoutBlobs'> {
  /** The migration follows the changes of this work. */
  readonly during?: () => Promise<void>
}

/** Does what `althing migrate` does, and then what `althing migrate --cut-over` does. */
export async function migrate(
  world: World,
  fromUrl: string,
  toUrl: string,
  { during, ...move }: Move = {},
): Promise<void> {
  await using from = await open(fromUrl, { world, timeout: '1m' })
  await using to = await open(toUrl, { world, timeout: '1m' })
  const begin = () => Migration.begin({ from: from.raw, to: to.raw, world, ...move })
  if (during !== undefined) {
    const abort = new AbortController()
    await Promise.all([(await begin()).follow(abort.signal), during().finally(() => abort.abort())])
  }
  await (await begin()).cutOver()
}
