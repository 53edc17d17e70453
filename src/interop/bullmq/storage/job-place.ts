// Converts the names of queues and jobs. BullMQ names a queue `PREFIX:NAME`, and a job `PREFIX:NAME:ID`. A queue has
// the same name in Althing, but without the default prefix `bull`.

export interface JobPlace {
  readonly queue: string
  readonly id: string
}

export function queueOf(qualifiedName: string): string {
  return qualifiedName.replace(/^bull:(?=[^:]*$)/, '')
}

export function qualified(queue: string): string {
  return queue.includes(':') ? queue : `bull:${queue}`
}

export function jobKey({ queue, id }: JobPlace): string {
  return `${qualified(queue)}:${id}`
}

export function placeOf(key: string): JobPlace {
  const at = key.lastIndexOf(':')
  return { queue: queueOf(key.slice(0, at)), id: key.slice(at + 1) }
}

export function partsOf(queue: string): { readonly prefix: string; readonly queueName: string } {
  const at = queue.lastIndexOf(':')
  return { prefix: at < 0 ? 'bull' : queue.slice(0, at), queueName: queue.slice(at + 1) }
}
