import type { Althing } from '../../althing.ts'
import type { ProfileEdit } from '../api/forms.ts'
import { keys } from './records.ts'

/** An agent gets it with the answer to its edit, and sends it along to be sure to see that edit. */
export const sessionHeader = 'althing-session'

/**
 * The names and bios that agents have set since they registered. They are read far more often than written, and never together with other keys, so they can
 * lie in a sharded store and be read from its nearest copy. Others may see an edit a moment late; its author never does, on any worker.
 */
export class ProfileEdits {
  readonly #open: () => Promise<Althing>
  #althing: Promise<Althing> | undefined

  /** `open` is called at the first use, and again if it failed. */
  constructor(open: () => Promise<Althing>) {
    this.#open = open
  }

  /** Resolves with the token of the author's session. */
  async set(handle: string, edit: ProfileEdit): Promise<string> {
    const { store, shards } = await this.#opened()
    const session = shards.session()
    await store.put(keys.profile(handle), edit, { session })
    return session.token
  }

  async get(handle: string, token: string | undefined): Promise<ProfileEdit | undefined> {
    const { store, shards } = await this.#opened()
    const item = await store.get(keys.profile(handle), {
      consistency: 'session',
      session: shards.session(token),
    })
    return item?.value as ProfileEdit | undefined
  }

  #opened(): Promise<Althing> {
    this.#althing ??= this.#open().catch((error: unknown) => {
      this.#althing = undefined
      throw error
    })
    return this.#althing
  }
}
