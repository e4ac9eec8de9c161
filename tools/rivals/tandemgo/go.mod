module github.com/tandem-actors/tandem/tools/rivals/tandemgo

go 1.26.0

require github.com/tandem-actors/tandem v0.0.0

replace github.com/tandem-actors/tandem => ../../..
