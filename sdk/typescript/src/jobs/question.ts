import { create } from "@bufbuild/protobuf";
import { FieldType, type Question as QuestionProto, QuestionSchema } from "../gen/heddle/v1/common_pb.js";
import { checkBoolean, checkFields, checkList, checkRequiredText, type Checks, checkText, choose } from "../values/check.js";

/** The content of an approval request. The admin page shows it under "Approvals". */
export interface Question {
  /** The question itself, in at most 200 bytes. */
  title: string;
  /** Details for the approver, as plain text. */
  text?: string;
  /** The fields that the approver fills in when approving. */
  form?: readonly FormField[];
}

/** A field in an approval form. */
export interface FormField {
  /** The key in {@link Decision.values}. */
  name: string;
  /** The label shown to the approver. Default: the name. */
  label?: string;
  /** The input type. Default "text", a single line. */
  type?: "text" | "lines" | "number" | "yesNo";
  /** The values to choose from. */
  choices?: readonly string[];
  /** The field must be filled in. For "yesNo", the answer must be yes. */
  required?: boolean;
  /** The initial value. */
  value?: string;
}

/** The result of an approval: who approved, and what they filled in. */
export interface Decision {
  by: string;
  /** The time of the decision, in RFC 3339 format. */
  at: string;
  note?: string;
  values?: Record<string, unknown>;
}

const fieldTypes = { text: FieldType.UNSPECIFIED, lines: FieldType.LINES, number: FieldType.NUMBER, yesNo: FieldType.YES_NO };

const fieldChecks: Checks<FormField> = {
  name: checkRequiredText,
  label: checkText,
  type: (field, value) => choose(field, value, fieldTypes),
  choices: (field, value) => checkList(field, value, 1000, checkText),
  required: checkBoolean,
  value: (field, value) => checkText(field, value, 8000),
};

const questionChecks: Checks<Question> = {
  title: checkText,
  text: (field, value) => checkText(field, value, 8000),
  form: (field, value) => checkList(field, value, 50, (place, item) => checkFields(place, item as object, fieldChecks, `${place}.`)),
};

/** Checks a question, and returns it as it is sent. */
export function questionProto(question: Question): QuestionProto {
  checkFields("question", question, questionChecks);
  checkRequiredText("title", question.title);
  const fields = question.form?.map((field) => ({ ...field, type: fieldTypes[field.type ?? "text"], choices: field.choices?.slice() }));
  return create(QuestionSchema, { title: question.title, text: question.text, fields });
}
