// The one file that reads the texts of the engine's errors, where their codes say too little. Go has the same words in internal/protocol/errtext.

/** What is wrong, by field; under "" what belongs to none. */
export type Faults = Record<string, string>;

/** Makes a sentence of "is empty", which is shown without the name of its field. */
function withSubject(problem: string): string {
  return problem.replace(/^has 0 bytes, .*/, "is empty").replace(/^(?=(is|has) )/, "This ");
}

/** What the engine says of a request, at the field that it names: "schedule.work.job.kind: is empty". */
export function faultsOf(message: string): Faults {
  const [, path = "", said = message] = /^(?:schedule\.)?([a-z_]+(?:[.[][\w.[\]]*)?): (.*)$/s.exec(message) ?? [];
  const problem = withSubject(said);
  const field = path.replace(/_([a-z])/g, (_, c: string) => c.toUpperCase());
  const ofJob = /^work\.(?:job|flow)\.(kind|queue|args)(?:Json)?$/.exec(field)?.[1];
  if (ofJob) return { [ofJob]: problem };
  if (field.startsWith("work.")) return { work: `${field.slice(5)}: ${problem}` };
  return { [field]: problem };
}

/** The same for a schedule. Only its work is typed as JSON, so a request that cannot be decoded has its fault there. */
export function faultsOfSchedule(message: string): Faults {
  return faultsOf(message
    .replace(/^unmarshal message: .*?\): /, "work: ")
    .replace(/\S+ is not after start, \S+$/, 'is not later than "Not before"')
    .replace(/"all" needs the overlap policy.*/, 'This needs "Wait for it to finish" or "Run concurrently" if an earlier run is still going'));
}

const scheduleLabels: Record<string, string> = {
  cron: "Cron expression", zone: "Time zone", start: "Not before", end: "Ends at", jitter: "Jitter", overlap: "If an earlier run is still going",
  missed: "If no engine was running", queue_max: "Occurrences that can wait", start_within: "Start within",
};

/** A warning about a schedule, with the labels of the form instead of the names of the API's fields. */
export function warningOfSchedule(warning: string): string {
  return warning
    .replace(/^\w+(?=: )/, (field) => scheduleLabels[field] ?? field)
    .replace(/\b(?:queue_max|start_within)\b|(?<=set )missed\b/g, (field) => `"${scheduleLabels[field]}"`);
}

const limitLabels: Record<string, string> = { rate: "Starts", per: "In the time of", weight: "Weight" };

/** The same for a limit. */
export function faultsOfLimit(message: string): Faults {
  const labelled = message.replace(/(?<=(?:are|and|the) ")(?:rate|per|weight)(?=")/g, (field) => limitLabels[field]!);
  return faultsOf(labelled.replace(/^limit\./, ""));
}

/** The same for a submission. */
export function faultsOfSubmission(message: string): Faults {
  const [, field = "", said = ""] = /(?:^|[. ])(kind|queue|args|priority|key|tenant|uses|tags|unique)(?:_json)?(?:\[\d+\])?: (.*)$/s.exec(message) ?? [];
  return field ? { [field]: withSubject(said) } : { "": message };
}

/** The same for the decision of an approval whose form has these fields. */
export function faultsOfDecision(message: string, fields: readonly string[]): Faults {
  for (const field of fields) {
    const prefix = `decision.values_json.${field}: `;
    if (message.startsWith(prefix)) return { [field]: withSubject(message.slice(prefix.length)) };
  }
  return { "": message };
}

/** Replaces the start of a refusal, such as "signal node ID/1: refused:", which only repeats what the user has asked for. */
export function withoutCommand(message: string): string {
  return message.replace(/^(?:[a-z ]+ \S+: )?(refused|not found): /, (_, why) => (why === "refused" ? "Nothing was changed: " : "Not found: "));
}

/** How many of the jobs that an operation has retried first did not succeed, according to its error. */
export function failuresOfTrial(error = ""): number {
  return Number(/^(\d+) of the first \d+ jobs did not succeed/.exec(error)?.[1] ?? 0);
}
