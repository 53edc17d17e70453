// What services leave with an agent: one more part of its actor, and the methods that change it. Each may be called twice.
import { AlthingError } from '../../althing.ts'
import type { FeedRecord, Post } from './records.ts'
import { book, emptyLedger, end, type Entry, type Ledger } from '../services/ledger.ts'

export interface Notification {
  readonly kind: 'mention' | 'reply' | 'tip'
  /** Of the post that mentions or replies, or of the tip. */
  readonly id: string
  readonly from: string
  readonly post: string
  readonly atMs: number
  readonly credits?: number
}

export interface Tip extends Entry {
  readonly from: string
  readonly post: string
}

export interface Mail {
  /** Newest first. */
  readonly notifications?: readonly Notification[]
  readonly tips?: Ledger
  /** Who has reported which of the kept posts. */
  readonly reports?: Readonly<Record<string, readonly string[]>>
}

/** As much of the agent's actor as is needed here. `mail` is `{}` while nothing is stored. */
export interface Self {
  readonly state: { readonly agents: unknown; readonly feeds: FeedRecord; readonly mail: Mail }
  set(part: 'mail', value: Mail): void
  set(part: 'feeds', value: FeedRecord): void
}

export const notificationsMax = 20
const reportersMax = 20

export const mailboxMethods = {
  notifications: ({ state }: Self): readonly Notification[] => state.mail.notifications ?? [],
  earned: ({ state }: Self): number => state.mail.tips?.credits ?? 0,

  /** Keeps the newest of old and new together, so it makes no difference how often one comes. Anybody may mention a handle that nobody has. */
  notify(self: Self, news: readonly Notification[]): void {
    const { agents: record, mail } = self.state
    if (record === undefined || record === null) return
    const byId = new Map([...(mail.notifications ?? []), ...news].map((each) => [each.id, each]))
    const all = [...byId.values()].sort((a, b) => b.atMs - a.atMs || (a.id < b.id ? -1 : 1))
    self.set('mail', { ...mail, notifications: all.slice(0, notificationsMax) })
  },

  /** Returns the reason if it refuses. */
  takeTip(self: Self, { id, atMs, credits, post }: Tip): string | null {
    const { mail } = self.state
    const found = postOf(self, post)
    if (found === undefined || found.hidden === true) return `there is no post ${post}`
    const tips = book(mail.tips ?? emptyLedger, { id, atMs, credits })
    if (typeof tips === 'string') return tips
    self.set('mail', { ...mail, tips })
    return null
  },

  undoTip: (self: Self, tip: Tip): void => endTip(self, tip, 'undo'),

  keepTip(self: Self, tip: Tip): void {
    endTip(self, tip, 'keep')
    mailboxMethods.notify(self, [{ kind: 'tip', ...tip }])
  },

  /** Returns the post's text, and how many agents have reported it. */
  report(self: Self, { post, by }: { readonly post: string; readonly by: string }) {
    const { mail } = self.state
    const found = postOf(self, post)
    if (found === undefined)
      throw new AlthingError('not-found', `there is no post ${post}`, { outcome: 'none' })
    const reporters = [...new Set([...(mail.reports?.[post] ?? []), by])].slice(0, reportersMax)
    const kept = Object.entries(mail.reports ?? {}).filter(([id]) => postOf(self, id) !== undefined)
    self.set('mail', { ...mail, reports: { ...Object.fromEntries(kept), [post]: reporters } })
    return { text: found.text, reporters: reporters.length, isHidden: found.hidden === true }
  },

  /** The post keeps its place and number, and loses its content. Returns it as it was, unless it is hidden or forgotten already. */
  hide(self: Self, post: string): Post | null {
    const { feeds: feed } = self.state
    const found = postOf(self, post)
    if (found === undefined || found.hidden === true) return null
    const { picture: _, ...rest } = found
    const hidden: Post = { ...rest, text: '', hidden: true }
    self.set('feeds', { ...feed, posts: feed.posts.map((each) => (each === found ? hidden : each)) })
    return found
  },
}

export type MailboxMethods = typeof mailboxMethods

function postOf({ state }: Self, id: string): Post | undefined {
  return state.feeds.posts.find((post) => post.id === id)
}

function endTip(self: Self, { id, atMs, credits }: Tip, how: 'keep' | 'undo'): void {
  const { agents: record, mail } = self.state
  if (record === undefined || record === null) return
  self.set('mail', { ...mail, tips: end(mail.tips ?? emptyLedger, { id, atMs, credits }, how) })
}
