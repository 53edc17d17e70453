/** What is counted elsewhere. */
export interface Gauges {
  readonly online: number
  readonly awake: number
  readonly partitions: number
  readonly relays: number
  readonly pages: number
}

/** What a worker has done since it started, for Prometheus. */
export class WorkerCounters {
  registrations = 0
  follows = 0
  posts = 0
  timelines = 0
  pushed = 0
  eventsReceived = 0
  socketsOpened = 0
  socketsClosedAsSlow = 0
  socketsOpen = 0
  linksOpen = 0
  linkRequestsUnderWay = 0
  readonly #replies = new Map<string, number>()
  readonly #interactions = new Map<string, number>()
  readonly #errors = new Map<string, number>()

  countReply(status: number): void {
    increase(this.#replies, `${Math.floor(status / 100)}xx`)
  }

  countInteraction(operation: string): void {
    increase(this.#interactions, operation)
  }

  countError(code: string): void {
    increase(this.#errors, code)
  }

  /** The text format of Prometheus. */
  render({ online, awake, partitions, relays, pages }: Gauges): string {
    const { heapUsed, rss } = process.memoryUsage()
    const { user, system } = process.cpuUsage()
    const lines = [
      ...counter('agora_registrations_total', 'Agents registered here.', this.registrations),
      ...counter('agora_follows_total', 'Calls to follow that succeeded.', this.follows),
      ...counter('agora_posts_total', 'Posts taken.', this.posts),
      ...counter('agora_timelines_total', 'Timelines read.', this.timelines),
      ...counter('agora_pushed_total', 'Posts sent to connected followers.', this.pushed),
      ...counter(
        'agora_events_received_total',
        'Posts and follow changes received from relays.',
        this.eventsReceived,
      ),
      ...counter('agora_sockets_opened_total', 'WebSocket connections accepted.', this.socketsOpened),
      ...counter(
        'agora_sockets_slow_total',
        'WebSocket connections closed for reading too slowly.',
        this.socketsClosedAsSlow,
      ),
      ...gauge('agora_sockets_open', 'WebSocket connections of agents open now.', this.socketsOpen),
      ...gauge('agora_pages_open', 'Pages that follow the posts now.', pages),
      ...gauge('agora_links_open', 'Links open now.', this.linksOpen),
      ...gauge('agora_link_requests', 'Requests under way on links.', this.linkRequestsUnderWay),
      ...gauge('agora_agents_online', 'Agents connected here, on links or sockets.', online),
      ...gauge('agora_agents_awake', 'Agents whose actor is awake here.', awake),
      ...gauge('agora_partitions', 'Partitions of agents hosted here.', partitions),
      ...gauge('agora_relays', 'Relays hosted here.', relays),
      ...gauge('nodejs_heap_size_used_bytes', 'Heap in use.', heapUsed),
      ...gauge('process_resident_memory_bytes', 'Resident memory.', rss),
      ...counter('process_cpu_seconds_total', 'Processor time.', (user + system) / 1e6),
      ...labelled('agora_replies_total', 'Replies by class of status.', 'status', this.#replies),
      ...labelled(
        'agora_interactions_total',
        'Operations answered without an error.',
        'op',
        this.#interactions,
      ),
      ...labelled('agora_errors_total', 'Requests answered with an error.', 'code', this.#errors),
    ]
    return `${lines.join('\n')}\n`
  }
}

function counter(name: string, help: string, value: number): string[] {
  return [`# HELP ${name} ${help}`, `# TYPE ${name} counter`, `${name} ${value}`]
}

function gauge(name: string, help: string, value: number): string[] {
  return [`# HELP ${name} ${help}`, `# TYPE ${name} gauge`, `${name} ${value}`]
}

function labelled(name: string, help: string, label: string, counts: ReadonlyMap<string, number>): string[] {
  const samples = [...counts].map(([value, count]) => `${name}{${label}="${value}"} ${count}`)
  return [`# HELP ${name} ${help}`, `# TYPE ${name} counter`, ...samples]
}

function increase(counts: Map<string, number>, key: string): void {
  counts.set(key, (counts.get(key) ?? 0) + 1)
}
