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
  /** The post that a reply answers. Older notifications lack it. */
  readonly replyTo?: string
}

type Delivery = readonly [to: string, notification: Notification]
type Listed = Pick<Notification, 'id' | 'atMs'>

export interface NotifiedMail {
  /** Most agents have no notifications, and need not read their map. */
  readonly isNotified?: true
  /** The map's entries, newest first. Without this index, each notification would hold up its agent for a read. */
  readonly notified?: readonly Listed[]
  /** Only in older stored state, which has no map. */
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
  return [...kinds].map(([to, kind]) => [
    to,
    { kind, id, from: author, post: id, atMs, ...(kind === 'reply' && { replyTo }) },
  ])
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
  const { mail } = self.state
  const before = mail.notified ?? (mail.isNotified ? (await kept.entries()).map(([, each]) => each) : [])
  const all = new Map([...before, ...news].map(({ id, atMs }) => [id, { id, atMs }]))
  const notified = [...all.values()].sort(newestFirst).slice(0, notificationsMax)
  const ids = new Set(notified.map(({ id }) => id))
  for (const { id } of before) if (!ids.has(id)) kept.delete(id)
  for (const each of news) if (ids.has(each.id)) kept.set(each.id, each)
  self.set('mail', { ...mail, isNotified: true, notified })
}
