import type { Althing } from '../../althing.ts'
import { book, emptyLedger, end, type Entry, type Ledger } from './ledger.ts'

const walletsPrefix = '/agora/wallets/'
const firstCredits = 100

const newWallet: Ledger = { ...emptyLedger, credits: firstCredits }

/** The credits that agents can give. A wallet is one key, made at its owner's first tip. */
export class Wallets {
  readonly #store: Althing['store']

  constructor({ store }: Althing) {
    this.#store = store
  }

  async credits(handle: string): Promise<number> {
    const item = await this.#store.get(walletsPrefix + handle)
    return ((item?.value ?? newWallet) as Ledger).credits
  }

  /** Resolves with the reason if the wallet refuses. */
  async book(handle: string, entry: Entry): Promise<string | undefined> {
    let refusal: string | undefined
    await this.#change(handle, (wallet) => {
      const booked = book(wallet, entry)
      refusal = typeof booked === 'string' ? booked : undefined
      return typeof booked === 'string' ? wallet : booked
    })
    return refusal
  }

  end(handle: string, entry: Entry, how: 'keep' | 'undo'): Promise<void> {
    return this.#change(handle, (wallet) => end(wallet, entry, how))
  }

  async #change(handle: string, change: (wallet: Ledger) => Ledger): Promise<void> {
    await this.#store.update(walletsPrefix + handle, (wallet = newWallet) => change(wallet as Ledger))
  }
}
