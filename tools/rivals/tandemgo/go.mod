// This file only keeps the program out of Tandem's module. Compile it with ../build.
module github.com/tandem-actors/tandem/tools/rivals/tandemgo

go 1.26.0
