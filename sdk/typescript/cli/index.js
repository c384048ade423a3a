// Finds the program heddle in the package for this platform. The command and the SDK's testEngine both ask here.
"use strict";
const { dirname, join } = require("node:path");
const { name, version, optionalDependencies } = require("./package.json");

function programPath() {
  const platformPackage = `${name}-${process.platform}-${process.arch}`;
  if (!optionalDependencies[platformPackage]) {
    throw new Error(`${name} has no program for ${process.platform} on ${process.arch}; build heddle with Go instead`);
  }
  let manifest;
  try {
    manifest = require.resolve(`${platformPackage}/package.json`);
  } catch (cause) {
    const problem = `${platformPackage}, the package with the program for this machine, is not installed`;
    const reasons = "That happens with --omit=optional, and with a lock file or node_modules from another system";
    const file = `heddle-io-cli-${process.platform}-${process.arch}-${version}.tgz`;
    const advice = `run "npm install --include=optional --save-optional FOLDER/${file}", where FOLDER contains the release files`;
    throw new Error(`${problem}. ${reasons}; ${advice}`, { cause });
  }
  return join(dirname(manifest), process.platform === "win32" ? "heddle.exe" : "heddle");
}

exports.programPath = programPath;
