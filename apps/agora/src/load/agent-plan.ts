import type { Corpus } from './corpus.ts'
import { limits } from '../app/limits.ts'
import type { Input, Interaction, LoadAgent } from './load-agent.ts'
import type { Post } from '../app/agents/records.ts'
import type { SeededRandom } from './seeded-random.ts'

export interface Action {
  readonly op: Interaction
  readonly input: Input
}

export interface AgentPlanOptions {
  readonly corpus: Corpus
  readonly random: SeededRandom
  /** So many of the posts that were seen last are remembered. */
  readonly postsMax: number
  /** The handle of an agent that exists. */
  readonly somebody: () => string
  readonly mayClap: (post: Post) => boolean
}

/** Of 100 interactions. A third are durable writes. Follows and unfollows are half and half. */
const mix: readonly (readonly [op: Interaction, share: number])[] = [
  ['timeline', 37.95],
  ['clap', 25],
  ['read', 16],
  ['profile', 8],
  ['post', 5],
  ['follow', 3],
  ['tag', 1],
  ['search', 1],
  ['trends', 1],
  ['notifications', 1],
  ['digest', 1],
  ['tip', 0.04],
  ['report', 0.01],
]

/** Of the posts. */
const shares = { replies: 0.05, mentions: 0.05 }
/** An agent that follows fewer first finds somebody to read. */
const firstFollows = 3
const reportedMax = 2_000
const timeline: Action = { op: 'timeline', input: { limit: 10 } }

/** What agents do. They clap for and read what timelines have shown, so mostly posts that are new and whose authors are popular. */
export class AgentPlan {
  /** Of the posts. */
  pictureShare = 0
  readonly #options: AgentPlanOptions
  readonly #posts: Post[] = []
  #postsSeen = 0
  /** The last ones, newest first. */
  #reported: readonly unknown[] = []
  /** One that was at the top of a timeline, and that nobody has looked at since. */
  #picture: string | undefined

  constructor(options: AgentPlanOptions) {
    this.#options = options
  }

  /** The timeline, if the action that was drawn has nothing to act on. */
  next(agent: LoadAgent): Action {
    const isNew = agent.following !== undefined && agent.following.length < firstFollows
    const first = isNew && this.#options.random.float() < 0.5 ? this.#follow(agent) : undefined
    return first ?? this.#actionOf(this.#draw(), agent) ?? timeline
  }

  sawTimeline(posts: readonly Post[]): void {
    const post = this.#options.random.pick(posts)
    if (post !== undefined) this.saw(post)
    this.#picture ??= posts[0]?.picture
  }

  saw(post: Post): void {
    this.#posts[this.#postsSeen++ % this.#options.postsMax] = post
  }

  #draw(): Interaction {
    let draw = this.#options.random.float() * 100
    for (const [op, share] of mix) {
      draw -= share
      if (draw < 0) return op
    }
    return 'timeline'
  }

  #actionOf(op: Interaction, agent: LoadAgent): Action | undefined {
    const { corpus, random, somebody } = this.#options
    switch (op) {
      case 'timeline':
        return timeline
      case 'post':
        return this.#post(agent)
      case 'follow':
        return this.#follow(agent)
      case 'profile':
        return { op, input: { handle: somebody() } }
      case 'tag':
        return { op, input: { tag: corpus.tag(random) } }
      case 'search':
        return { op, input: { q: corpus.word(random) } }
      case 'read':
        return this.#look(agent) ?? this.#onPost(op, agent, {})
      case 'clap':
        return this.#onPost(op, agent, {})
      case 'tip':
        return this.#onPost(op, agent, { credits: 1 })
      case 'report':
        return this.#report(agent)
      default:
        return { op, input: {} }
    }
  }

  #onPost(op: Interaction, agent: LoadAgent, more: Input): Action | undefined {
    for (let draws = 0; draws < 4; draws++) {
      const post = this.#options.random.pick(this.#posts)
      if (post === undefined || post.author === agent.handle) continue
      if (op !== 'clap' || this.#options.mayClap(post)) return { op, input: { post: post.id, ...more } }
    }
    return undefined
  }

  /** No post twice: one that many report is hidden, and would count as lost. */
  #report(agent: LoadAgent): Action | undefined {
    const action = this.#onPost('report', agent, { reason: 'spam' })
    if (action === undefined || this.#reported.includes(action.input['post'])) return undefined
    this.#reported = [action.input['post'], ...this.#reported.slice(0, reportedMax - 1)]
    return action
  }

  #look(agent: LoadAgent): Action | undefined {
    const path = this.#picture
    if (path === undefined || agent.way !== 'socket' || this.#options.random.float() > 0.1) return undefined
    this.#picture = undefined
    return { op: 'picture', input: { path } }
  }

  #post(agent: LoadAgent): Action {
    const { corpus, random, somebody } = this.#options
    const text = corpus.postAt(agent.passage++)
    if (random.float() < this.pictureShare) return { op: 'upload', input: { text } }
    const draw = random.float()
    const answered = draw < shares.replies ? random.pick(this.#posts) : undefined
    if (answered !== undefined)
      return { op: 'post', input: { text: `@${answered.author} ${text}`, replyTo: answered.id } }
    return { op: 'post', input: { text: draw > 1 - shares.mentions ? `@${somebody()} ${text}` : text } }
  }

  /** One change at a time, so that it is known to change something. */
  #follow(agent: LoadAgent): Action | undefined {
    const { random, somebody } = this.#options
    const { following = [] } = agent
    if (agent.isChangingFollows) return undefined
    if (following.length >= limits.followsMax || (following.length > firstFollows && random.float() < 0.5))
      return { op: 'unfollow', input: { handle: random.pick(following) as string } }
    for (let draws = 0; draws < 4; draws++) {
      const handle = somebody()
      if (handle !== agent.handle && !following.includes(handle)) return { op: 'follow', input: { handle } }
    }
    return undefined
  }
}
