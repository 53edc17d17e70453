import { z } from 'zod'
import { AlthingError } from '../../althing.ts'
import { tagOf } from '../relays/hashtags.ts'
import { limits } from '../limits.ts'

/** Lower-case letters, digits, `-` and `_`, starting with a letter or digit. */
export const handleForm = z
  .string()
  .min(2)
  .max(limits.handleLengthMax)
  .regex(/^[a-z0-9][a-z0-9_-]*$/, 'only a-z, 0-9, - and _, the first a letter or digit')

export const postIdForm = z
  .string()
  .regex(/^[a-z0-9][a-z0-9_-]{1,31}\/\d{1,15}$/, 'the id of a post: handle/number')

const visible = /[^\s\p{Default_Ignorable_Code_Point}\p{Cc}\u2800]/u

/** Text that shows something. Trimming leaves zero-width spaces and the like. */
export const visibleText = (maxLength: number) =>
  z
    .string()
    .trim()
    .min(1, { abort: true })
    .max(maxLength)
    .refine((text) => visible.test(text), 'must have a visible character')

const seenForm = z.array(postIdForm).max(limits.maxSeen)

export const profileForm = z.strictObject({
  name: visibleText(limits.nameLengthMax),
  bio: z.string().trim().max(limits.bioLengthMax),
})

export const registrationForm = z.strictObject({
  handle: handleForm,
  ...profileForm.partial().shape,
  /** The agent's own secret: whoever shows it again is the same agent. */
  token: z.string().min(limits.tokenLengthMin).max(limits.maxTokenLength),
})

export const agentForm = z.strictObject({ handle: handleForm })

export const attachForm = z.strictObject({
  as: handleForm,
  token: z.string().max(limits.maxTokenLength),
  /** Also push the recent posts made since this Unix time, in milliseconds. */
  since: z.number().int().nonnegative().optional(),
  /** Those of them that the agent has already. */
  seen: seenForm.optional(),
})

const wholeHeader = z
  .string()
  .regex(/^\d{1,15}$/, 'a whole number')
  .transform(Number)

/** The headers of `GET /connect`. */
export const connectForm = z.object({
  'x-pushes-since': wholeHeader.optional(),
  'x-pushes-seen': z
    .string()
    .transform((list) => list.split(/[ \t,]+/).filter(Boolean))
    .pipe(seenForm)
    .optional(),
})

/**
 * The headers of `GET /link`. To resume a link, a client reconnects with the same secret in `x-link-session`,
 * and gives the number of pushes received, counting each once for each recipient. If the reply has
 * `x-link-resumed: true`, the missed pushes follow.
 */
export const linkForm = z.object({
  'x-link-session': z.string().min(limits.tokenLengthMin).max(limits.maxTokenLength).optional(),
  'x-link-pushes': wholeHeader.default(0),
})

export const postForm = z.strictObject({
  text: visibleText(limits.postLengthMax),
  /** A post with a key that the author's kept posts have already is not made again. */
  retryKey: z.string().min(1).max(limits.retryKeyLengthMax).optional(),
  /** Id of another post. */
  replyTo: postIdForm.optional(),
})

export const timelineForm = z.strictObject({
  limit: z.coerce.number().int().min(1).max(limits.timelineMax).default(50),
  /** From the cache of its worker, which may lack the posts of the last moment. Default: on links. */
  cached: z.union([z.boolean(), z.stringbool()]).optional(),
})

export const countsForm = z.strictObject({ posts: z.array(postIdForm).max(limits.timelineMax) })

/** What a page wants to see: all posts, or those with one tag. No post has a tag that cannot be. */
export const pageForm = z.strictObject({ tag: z.string().transform(tagOf).optional() })

export const socketMessageForm = z.discriminatedUnion('type', [
  z.strictObject({ type: z.literal('ping'), id: z.number().int().nonnegative() }),
])

export type Registration = z.infer<typeof registrationForm>
export type ProfileEdit = z.infer<typeof profileForm>
export type NewPost = z.infer<typeof postForm>

/** Throws `invalid-argument` that says which field is wrong and what it may be. */
export function parseForm<Form extends z.ZodType>(form: Form, input: unknown): z.output<Form> {
  const result = form.safeParse(input)
  if (result.success) return result.data
  const problems = result.error.issues.slice(0, 5).map((issue) => {
    const field = issue.path.join('.')
    return field === '' ? issue.message : `${field}: ${issue.message}`
  })
  throw new AlthingError('invalid-argument', problems.join('; '), {
    outcome: 'none',
    details: { fields: result.error.issues.slice(0, 5).map((issue) => issue.path.join('.')) },
  })
}
