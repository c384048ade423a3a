// Every job has a lease and a report. With the protobuf library, these two take a third of a busy worker's time, so their
// usual fields are read and written here. Everything else goes to the library, and a test compares the two.
import { create, type DescMessage, fromBinary, mergeFromBinary, type MessageShape, toBinary } from "@bufbuild/protobuf";
import { BinaryReader, BinaryWriter, WireType } from "@bufbuild/protobuf/wire";
import { JobOptionsSchema } from "../gen/heddle/v1/common_pb.js";
import {
  type AttemptReport, AttemptReportSchema, Ending, type Lease, LeaseSchema,
  type PollResponse, PollResponseSchema, type ReportRequest, ReportRequestSchema,
} from "../gen/heddle/v1/worker_pb.js";

const { Varint, LengthDelimited } = WireType;
const noBytes = new Uint8Array();

/** Is `fromBinary`. Leases may share their options, so nobody must change those. */
export function readMessage<D extends DescMessage>(schema: D, bytes: Uint8Array): MessageShape<D> {
  return schema.typeName === PollResponseSchema.typeName ? (new PollReader(bytes).read() as never) : fromBinary(schema, bytes);
}

/** Is `toBinary`. */
export function writeMessage<D extends DescMessage>(schema: D, message: MessageShape<D>): Uint8Array {
  return schema.typeName === ReportRequestSchema.typeName ? writeReports(message as never) : toBinary(schema, message);
}

// The last value of a field, and where its bytes are. The leases of one poll mostly have the same kind, queue, options and times.
class LastValue<T> {
  start = 0;
  length = 0;
  value: T | undefined;
}

const readText = (reader: BinaryReader) => reader.string();
const readSigned = (reader: BinaryReader) => BigInt(reader.int64());
const readUnsigned = (reader: BinaryReader) => BigInt(reader.uint64());
const readOptions = (reader: BinaryReader) => fromBinary(JobOptionsSchema, reader.bytes());

class PollReader {
  readonly #bytes: Uint8Array;
  readonly #reader: BinaryReader;
  /** By the number of the field. */
  readonly #lastValues: LastValue<unknown>[] = [];

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
    this.#reader = new BinaryReader(bytes);
  }

  read(): PollResponse {
    const reader = this.#reader;
    const answer = create(PollResponseSchema);
    while (reader.pos < reader.len) {
      const start = reader.pos;
      if (reader.uint32() >>> 3 === 2) answer.leases.push(this.#readLease());
      else mergeFromBinary(PollResponseSchema, answer, this.#fieldAt(start));
    }
    return answer;
  }

  #readLease(): Lease {
    const reader = this.#reader;
    const lease: Lease = {
      $typeName: "heddle.v1.Lease", workflowId: noBytes, node: 0, lease: 0n, kind: "", queue: "", name: "", attempt: 0, maxAttempts: 0,
      args: noBytes, options: undefined, batch: 0, createdUs: 0n, lone: false, priority: 0, runAtUs: 0n, uses: [],
      flow: false, first: false, producer: false,
    };
    const length = reader.uint32();
    for (const end = reader.pos + length; reader.pos < end; ) {
      const start = reader.pos;
      const field = reader.uint32() >>> 3;
      switch (field) {
        case 1: lease.workflowId = reader.bytes(); break;
        case 2: lease.node = reader.int32(); break;
        case 3: lease.lease = this.#readUnlessSame(field, readUnsigned); break;
        case 4: lease.kind = this.#readUnlessSame(field, readText); break;
        case 5: lease.queue = this.#readUnlessSame(field, readText); break;
        case 6: lease.name = reader.string(); break;
        case 7: lease.attempt = reader.int32(); break;
        case 8: lease.maxAttempts = reader.int32(); break;
        case 9: lease.args = reader.bytes(); break;
        case 10: lease.options = this.#readUnlessSame(field, readOptions); break;
        case 11: lease.batch = reader.int32(); break;
        case 13: lease.lone = reader.bool(); break;
        case 14: lease.priority = reader.int32(); break;
        case 17: lease.createdUs = this.#readUnlessSame(field, readSigned); break;
        case 18: lease.runAtUs = this.#readUnlessSame(field, readSigned); break;
        case 20: lease.flow = reader.bool(); break;
        case 21: lease.first = reader.bool(); break;
        default: mergeFromBinary(LeaseSchema, lease, this.#fieldAt(start));
      }
    }
    return lease;
  }

  // An encoded value says where it ends. So if the bytes of the last value come next, they are the whole value.
  #readUnlessSame<T>(field: number, read: (reader: BinaryReader) => T): T {
    const last = (this.#lastValues[field] ??= new LastValue());
    const bytes = this.#bytes;
    const start = this.#reader.pos;
    let same = 0;
    while (same < last.length && bytes[start + same] === bytes[last.start + same]) same++;
    if (same > 0 && same === last.length) {
      this.#reader.pos += same;
    } else {
      last.value = read(this.#reader);
      last.start = start;
      last.length = this.#reader.pos - start;
    }
    return last.value as T;
  }

  // Returns the bytes of the field that begins here, and moves behind it.
  #fieldAt(start: number): Uint8Array {
    this.#reader.pos = start;
    const [field, type] = this.#reader.tag();
    this.#reader.skip(type, field);
    return this.#bytes.subarray(start, this.#reader.pos);
  }
}

function writeReports(request: ReportRequest): Uint8Array {
  const writer = new BinaryWriter().raw(toBinary(ReportRequestSchema, { ...request, reports: [] }));
  for (const report of request.reports) {
    writer.tag(2, LengthDelimited);
    if (isPlainSuccess(report)) writePlainSuccess(writer, report);
    else writer.bytes(toBinary(AttemptReportSchema, report));
  }
  return writer.finish();
}

function isPlainSuccess(report: AttemptReport): boolean {
  const hasFailureFields =
    report.error || report.errorCodes.length || report.errorCodesComplete || report.after || report.throttled || report.cutOff;
  const hasFlowFields = report.round || report.nextRead || report.stepTries || report.hasUnreadFailure || report.undos !== undefined;
  const hasOtherFields = report.then || report.done || report.resultJson || report.noResult || report.replaceLargeResult;
  return report.ending === Ending.SUCCEEDED && !hasFailureFields && !hasFlowFields && !hasOtherFields;
}

function writePlainSuccess(writer: BinaryWriter, report: AttemptReport): void {
  writer.fork();
  writer.tag(1, LengthDelimited).bytes(report.workflowId);
  writer.tag(2, Varint).int32(report.node);
  writeInteger(writer.tag(3, Varint), report.lease);
  writer.tag(4, Varint).int32(report.ending);
  if (report.result.length > 0) writer.tag(5, LengthDelimited).bytes(report.result);
  writeInteger(writer.tag(8, Varint), report.ranUs);
  writeInteger(writer.tag(9, Varint), report.endedUsAgo);
  if (report.steps) writer.tag(12, Varint).bool(true);
  writer.join();
}

// A small integer has the same bytes in 32 bits, and those are much cheaper to write.
function writeInteger(writer: BinaryWriter, value: bigint): void {
  if (value >= 0n && value <= 0xffff_ffffn) writer.uint32(Number(value));
  else writer.uint64(BigInt.asUintN(64, value));
}
