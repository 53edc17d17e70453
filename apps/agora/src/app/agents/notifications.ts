import type { ActorContext } from '../../althing.ts'
import { newestFirst, type Post, splitPostId } from './records.ts'

export interface Notification {
  readonly kind: 'mention' | 'reply' | 'tip'
  /** Of the post that mentions or replies, or of the tip. */
  readonly id: string
  readonly from: string
  readonly post: string
  readonly atMs: number
  readonly credits?: number
}

type Delivery = readonly [to: string, notification: Notification]

export interface NotifiedMail {
  /** Most agents have no notifications, and need not read their map. */
  readonly isNotified?: true
  /** Releases 0.1 and 0.2 kept them here. */
  readonly notifications?: readonly Notification[]
}

interface Self extends Pick<ActorContext<object>, 'map'> {
  readonly state: { readonly agents: unknown; readonly mail: NotifiedMail }
  set(field: 'mail', value: NotifiedMail): void
}

export const notificationsMax = 20
const mentionsMax = 5
const mention = /(?<![\p{L}\p{N}_/@.-])@([a-z0-9][a-z0-9_-]{1,31})(?![\p{L}\p{N}_-])/giu

/** Who hears of a post: the author that it replies to, and the first five that it mentions. Each hears once, and its own author never. */
export function deliveriesOf({ id, author, text, atMs, replyTo }: Post): Delivery[] {
  const kinds = new Map<string, Notification['kind']>()
  if (text.includes('@'))
    for (const [, handle = ''] of text.matchAll(mention))
      if (kinds.size < mentionsMax) kinds.set(handle.toLowerCase(), 'mention')
  if (replyTo !== undefined) kinds.set(splitPostId(replyTo).author, 'reply')
  kinds.delete(author)
  return [...kinds].map(([to, kind]) => [to, { kind, id, from: author, post: id, atMs }])
}

/** Newest first. */
export async function notifications(self: Self): Promise<readonly Notification[]> {
  const byId = new Map(
    self.state.mail.isNotified && (await self.map<Notification>('notifications').entries()),
  )
  for (const each of self.state.mail.notifications ?? []) byId.set(each.id, each)
  return [...byId.values()].sort(newestFirst).slice(0, notificationsMax)
}

/** Keeps the newest, so order and repeats make no difference. Anybody may mention a handle that nobody has. */
export async function notify(self: Self, news: readonly Notification[]): Promise<void> {
  if (self.state.agents === null) return
  const kept = self.map<Notification>('notifications')
  for (const each of news.toSorted(newestFirst).slice(0, notificationsMax)) kept.set(each.id, each)
  if (self.state.mail.isNotified !== true) return self.set('mail', { ...self.state.mail, isNotified: true })
  const all = (await kept.entries()).map(([, each]) => each)
  for (const { id } of all.sort(newestFirst).slice(notificationsMax)) kept.delete(id)
}
